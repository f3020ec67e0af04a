package ocf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// FindProcess returns the ID of the repld that has locked one of the data directories, or 0.
// Unlike a request, this also finds a node that is frozen or recovers. It needs Linux.
func FindProcess(dirs []string) (int, error) {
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
		uses := func(dir string) bool { return hasFileOpen(process, dir) }
		if string(name) == "repld\n" && slices.ContainsFunc(dirs, uses) {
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
