package ocf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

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
		uses := func(g *config.Config) bool { return hasFileOpen(process, g.Data) }
		if string(name) == "repld\n" && slices.ContainsFunc(c.GroupConfigs(), uses) {
			return pid, nil
		}
	}
	return 0, nil
}

// hasFileOpen reports whether a process has a file of dir open, as a node has its lock. It compares
// no paths, because a container may have another directory of the same name.
func hasFileOpen(process, dir string) bool {
	all, _ := filepath.Glob(filepath.Join(process, "fd", "*")) // the pattern is valid
	return slices.ContainsFunc(all, func(fd string) bool {
		target, linkErr := os.Readlink(fd)
		open, openErr := os.Stat(fd)
		own, ownErr := os.Stat(filepath.Join(dir, filepath.Base(target)))
		return errors.Join(linkErr, openErr, ownErr) == nil && os.SameFile(open, own)
	})
}
