package main

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"repld/internal/base/platform"
	"repld/internal/operate/devcluster"
)

// redisServerSocket is the admin socket of repld redis-server, relative to its directory.
const redisServerSocket = "repld/admin.sock"

// findNode selects the installed node or else one that runs in the working directory, unless the
// global flags name a node.
func (a *app) findNode() {
	if a.hasNode() {
		return
	}
	if _, err := os.Stat(defaultConfig); err == nil {
		a.config = defaultConfig
		return
	}
	sockets, _ := filepath.Glob(filepath.Join(devcluster.DefaultDir, "*", "admin.sock"))
	for _, path := range append(sockets, redisServerSocket) {
		if isOwnLiveSocket(path) {
			a.socket = path
			return
		}
	}
}

// isOwnLiveSocket is false for the socket of another user, who may have put it into a shared
// directory to collect passwords.
func isOwnLiveSocket(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	if file, ok := platform.FileOf(info); !ok || file.UID != os.Geteuid() {
		return false
	}
	c, err := net.DialTimeout("unix", path, time.Second)
	return err == nil && c.Close() == nil
}

// How long awaitNodeFound waits for a node's directory, and then for its socket.
const (
	directoryWait = 3 * time.Second
	socketWait    = time.Minute
)

// awaitNodeFound gives a node that was just started in the working directory time to appear.
func (a *app) awaitNodeFound(ctx context.Context) {
	limit := directoryWait
	for began := time.Now(); !a.hasNode() && time.Since(began) < limit; a.findNode() {
		if _, err := os.Stat(devcluster.DefaultDir); err == nil {
			limit = socketWait
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// noNodeError says why findNode has found nothing, given the error of a look at defaultConfig.
func noNodeError(configErr error) error {
	if errors.Is(configErr, fs.ErrPermission) {
		return usageError("this user may not read %s: run replctl with sudo, or use --socket PATH",
			defaultConfig)
	}
	return usageError("no node specified, and none runs in this directory: " +
		"use --config FILE or --socket PATH, or set REPLD_ADMIN_SOCKET")
}
