package ocf

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// Validate refuses a configuration with which Pacemaker cannot choose the active.
func Validate(c *config.Config) error {
	for _, g := range c.GroupConfigs() {
		if g.Failover.Mode == "automatic" {
			return admin.RefusedErrorf("group %s elects its own active, which would compete with "+
				"Pacemaker: set failover.mode to manual on all nodes", g.Group)
		}
	}
	return nil
}

// FindProcess returns the ID of the repld that has locked a data directory of c, or 0.
// Unlike a request, this also finds a node that is frozen or recovers. It needs Linux.
func FindProcess(c *config.Config) (int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		process := filepath.Join("/proc", e.Name())
		name, _ := os.ReadFile(filepath.Join(process, "comm")) // the process may have ended
		uses := func(g *config.Config) bool { return holdsLock(process, g.Data) }
		if string(name) == "repld\n" && slices.ContainsFunc(c.GroupConfigs(), uses) {
			return pid, nil
		}
	}
	return 0, nil
}

// holdsLock reports whether a process holds the lock file of a data directory. It compares no
// paths, because a container may have another directory of the same name.
func holdsLock(process, dir string) bool {
	lock, err := os.Stat(filepath.Join(dir, datadir.Lock))
	if err != nil {
		return false
	}
	open, _ := filepath.Glob(filepath.Join(process, "fd", "*")) // the pattern is valid
	return slices.ContainsFunc(open, func(fd string) bool {
		info, err := os.Stat(fd)
		return err == nil && os.SameFile(info, lock)
	})
}
