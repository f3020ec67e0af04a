package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Group is the directory of a memory cgroup that this program has created.
type Group string

// New creates a child of this process's cgroup, and changes no existing one. With cgroup v2,
// that fails unless the memory controller is already enabled for children.
func New(limit int64) (Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	mount, limitFile := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	_, path, found := strings.Cut(string(own), ":memory:")
	if !found {
		mount, limitFile = "/sys/fs/cgroup", "memory.max"
		_, path, _ = strings.Cut(string(own), "0::")
	}
	path, _, _ = strings.Cut(path, "\n")
	parent := filepath.Join(mount, path)
	if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, "repld")
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, limitFile), fmt.Append(nil, limit), 0); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return Group(dir), nil
}

// Wrapper returns a command that joins the cgroup and then executes its arguments, so that the
// program sees the limit from its start.
func (g Group) Wrapper() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}
}

// Remove requires that the processes of the cgroup have exited.
func (g Group) Remove() error { return os.Remove(string(g)) }
