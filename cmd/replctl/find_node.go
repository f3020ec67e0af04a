package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/platform"
	"repld/internal/base/unixsocket"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// redisServerSocket is the admin socket of repld redis-server, relative to its directory.
const redisServerSocket = "repld/admin.sock"

// instanceSockets also matches those of further instances in that directory.
const instanceSockets = "repld*/admin.sock"

// importInProgress matches while repld redis-server imports, and after it was killed meanwhile.
const importInProgress = "repld*.importing/work"

// redisServerTraces match what repld redis-server leaves in its directory, even when it is stopped.
var redisServerTraces = []string{"repld/" + datadir.LockFile, "repld*.instance", "repld*.importing"}

// hasAny reports whether one of the patterns matches in dir.
func hasAny(dir string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		found, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		return len(found) > 0
	})
}

// isInDirectoryOfNode reports whether the working directory belongs to a node, which may be stopped
// or starting. The user then means no other one.
func isInDirectoryOfNode() bool {
	return hasAny(".", redisServerTraces...) ||
		hasAny(".", instanceSockets, config.DevDir, datadir.IdentityFile)
}

// findNode selects the installed file or else a node that runs in the working directory, unless the
// global flags name a node.
func (a *app) findNode() {
	if a.hasNode() {
		return
	}
	if _, err := os.Stat(defaultConfig); err != nil {
		a.findLocalSocket()
		return
	}
	a.config = defaultConfig
	if !isInDirectoryOfNode() || !a.isOfRedisServer() {
		return
	}
	// The user has not given that file, so it does not rule out the node in this directory.
	if _, ok := a.findRedisNode(a.config); !ok {
		if a.findRedisSocket(); a.socket != "" {
			a.config = ""
		}
	}
}

// findInstalledSocket looks beyond the working directory, unless that belongs to a node. The node
// of repld's package keeps running if its file is deleted.
func (a *app) findInstalledSocket() {
	if a.hasNode() || isInDirectoryOfNode() {
		return
	}
	if unit := filepath.Join(a.root, "run/repld/admin.sock"); isLiveSocket(unit) {
		a.socket = unit
	} else {
		a.findRedisSocket()
	}
}

// findLocalSocket prefers the active of repld dev, which serves every command.
func (a *app) findLocalSocket() {
	if dev := ownLiveSockets(filepath.Join(config.DevDir, "*", "admin.sock")); len(dev) > 0 {
		a.socket = dev[max(0, slices.IndexFunc(dev, isSocketOfActive))]
	} else if isInDirectoryOfNode() || len(nodesIn(".", isOwn)) > 0 {
		a.findRedisSocket()
	}
}

func (a *app) findRedisSocket() {
	if nodes, ok := a.findRedisNode(""); ok {
		a.socket = nodes[0].socket
	}
}

func ownLiveSockets(pattern string) (sockets []string) {
	dirs, _ := filepath.Glob(filepath.Dir(pattern))
	for _, dir := range dirs {
		path := filepath.Join(dir, filepath.Base(pattern))
		if found, err := unixsocket.Find(path); err == nil && isOwnLiveSocket(found) {
			sockets = append(sockets, path)
		}
	}
	return sockets
}

func isSocketOfActive(path string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c := admin.NewClient(path)
	defer c.Close()
	s, err := c.Status(ctx, true)
	return err == nil && len(s.Nodes) == 1 && s.Nodes[0].Role == admin.RoleActive
}

// isOwn reports whether a file is this user's. Root also trusts the user whose directory it has
// entered, such as redis.
func isOwn(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	file, ok := platform.FileOf(info)
	return ok && (file.UID == os.Geteuid() || (os.Geteuid() == 0 && ownsWorkDir(file.UID)))
}

// ownsWorkDir reports whether the working directory belongs to a user.
func ownsWorkDir(uid int) bool {
	info, err := os.Stat(".")
	if err != nil {
		return false
	}
	dir, ok := platform.FileOf(info)
	return ok && dir.UID == uid
}

// isOwnLiveSocket is false for the socket of another user, who may have put it into a shared
// directory to collect passwords.
func isOwnLiveSocket(path string) bool { return isOwn(path) && isLiveSocket(path) }

// How long awaitNodeFound waits for a node's directory, and then for its socket.
const (
	directoryWait = 3 * time.Second
	socketWait    = time.Minute
)

// awaitNodeFound gives a node that was just started in the working directory time to appear, before
// it looks elsewhere.
func (a *app) awaitNodeFound(ctx context.Context) {
	defer a.findInstalledSocket()
	limit := directoryWait
	if a.timeout > 0 {
		limit = min(limit, a.timeout/2)
	}
	for began := time.Now(); !a.hasNode() && time.Since(began) < limit; a.findNode() {
		if isInDirectoryOfNode() {
			limit = socketWait
		}
		if hasAny(".", importInProgress) {
			began = time.Now()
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
	if _, err := unixsocket.Find(redisServerSocket); err != nil {
		return err
	}
	if errors.Is(configErr, fs.ErrPermission) {
		return usageError("this user may not read %s: run replctl with sudo, or use --socket PATH",
			defaultConfig)
	}
	if hasAny(".", importInProgress) {
		return usageError("the node in this directory has not finished importing the data of " +
			"Redis: see its log, or run replctl wait")
	}
	return usageError("no node specified, and none runs in this directory: " +
		"use --config FILE or --socket PATH, or set REPLD_ADMIN_SOCKET")
}
