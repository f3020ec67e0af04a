package setup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// checkRehearsal refuses whatever a rehearsal would share with the real cluster.
func (c *Cluster) checkRehearsal() error {
	switch {
	case !c.Rehearsal:
		return nil
	case !c.Relocates():
		return errors.New("a rehearsal needs the name of the real cluster, and its whole folder " +
			"in --from")
	case !c.From.HasArchive():
		return fmt.Errorf("%s names no archive to restore; set archive.url there as on the nodes",
			c.From.model.dir)
	case c.Archive != "":
		return errors.New("a rehearsal writes no archive: omit --archive")
	}
	old := c.From.reach()
	if sameIP(old.Address, c.Address) {
		return fmt.Errorf("the real cluster has the address %s: choose another one", old.Address)
	}
	for _, f := range c.From.nodes {
		old.Nodes = append(old.Nodes, Node{Host: f.host()})
	}
	for _, n := range c.Nodes {
		if slices.ContainsFunc(old.Nodes, func(o Node) bool { return strings.EqualFold(o.Host, n.Host) }) {
			return fmt.Errorf("the real cluster runs on %s: rehearse on spare machines", n.Host)
		}
	}
	return nil
}
