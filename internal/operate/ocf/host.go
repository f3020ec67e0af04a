package ocf

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"repld/internal/base/platform"
)

// FindProcess returns the ID of the repld that has locked one of the data directories, or else
// listens on the admin socket, or 0. Unlike a request, this also finds a node that is frozen or
// recovers. It needs Linux.
func FindProcess(ctx context.Context, dirs []string, socket string) (int, error) {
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
		uses := func(dir string) bool { return hasFileOpen(process, dir) }
		if isRepld(pid) && slices.ContainsFunc(dirs, uses) {
			return pid, nil
		}
	}
	return listenerOf(ctx, socket), nil
}

// listenerOf returns the ID of the repld that listens on a socket, or 0.
func listenerOf(ctx context.Context, socket string) int {
	c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return 0
	}
	defer c.Close()
	peer, err := platform.PeerCredentials(c)
	if err != nil || !isRepld(peer.PID) {
		return 0
	}
	return peer.PID
}

func isRepld(pid int) bool {
	name, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "comm"))
	return err == nil && string(name) == "repld\n"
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
