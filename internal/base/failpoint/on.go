//go:build failpoints

package failpoint

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Enabled reports whether this binary has failpoints.
const Enabled = true

// EnvName is the environment variable that arms failpoints.
const EnvName = "REPLD_FAILPOINTS"

// armed returns the failpoints set in the environment. They are parsed once, at the first Hit.
var armed = sync.OnceValue(func() map[string]*counted {
	points, err := parse(os.Getenv(EnvName))
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", EnvName, err)
		os.Exit(2)
	}
	all := map[string]*counted{}
	for name, p := range points {
		all[name] = &counted{point: p}
	}
	return all
})

// counted is an armed failpoint with its hit count.
type counted struct {
	*point
	hits atomic.Uint64
}

// Hit performs the action of the named failpoint, if it is armed for this hit.
func Hit(name string) {
	p := armed()[name]
	if p == nil || p.hits.Add(1) != p.at {
		return
	}
	fmt.Fprintf(os.Stderr, "failpoint %s: %s at hit %d\n", name, p.action, p.at)
	switch p.action {
	case "kill":
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGKILL)
		select {} // block until the signal arrives
	case "stop":
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP)
	case "sleep":
		time.Sleep(p.wait)
	case "panic":
		panic("failpoint " + name)
	}
}

// ClockSkew returns how far a test wants this node's wall clock to be ahead, such as "-1h". It
// returns false if the file of ClockEnvName is absent or being written.
func ClockSkew() (time.Duration, bool) {
	text, err := os.ReadFile(os.Getenv(ClockEnvName))
	if err != nil {
		return 0, false
	}
	skew, err := time.ParseDuration(string(text))
	return skew, err == nil
}
