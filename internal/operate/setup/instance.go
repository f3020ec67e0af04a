package setup

import (
	"errors"
	"fmt"
	"regexp"
)

// Paths are the directories and the systemd unit of a node on its machine.
type Paths struct {
	Config, Data, Run string
	Unit              string
}

const (
	configDir = "/etc/repld"
	dataDir   = "/var/lib/repld"
	runDir    = "/run/repld"
)

// Paths returns those of each node. The unit repld@.service expects the ones of a second instance.
func (c *Cluster) Paths() Paths {
	if c.Instance == "" {
		return Paths{Config: configDir, Data: dataDir, Run: runDir, Unit: "repld"}
	}
	suffix := "-" + c.Instance
	return Paths{Config: configDir + suffix, Data: dataDir + suffix, Run: runDir + suffix, Unit: "repld@" + c.Instance}
}

var instancePattern = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)

func (c *Cluster) checkInstance() error {
	switch {
	case c.Instance == "":
		return nil
	case !instancePattern.MatchString(c.Instance) || c.Instance == "address": // repld-address
		return fmt.Errorf("--instance %q: want a-z, 0-9 and -, at most 32 characters, and not address", c.Instance)
	case c.Address != "":
		return errors.New("--address needs repld-address, which serves only the first instance on a machine")
	}
	return nil
}
