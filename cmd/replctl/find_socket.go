package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/base/unixsocket"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// adminSocket returns the socket of the node that the global flags name.
func (a *app) adminSocket() (string, error) {
	switch {
	case a.socket != "":
		return a.socket, nil
	case a.config != "":
		return a.configuredSocket()
	}
	candidates, _ := a.findRedisNode("")
	_, err := os.Stat(defaultConfig)
	return "", cmp.Or(severalNodesError(candidates), noNodeError(err))
}

// configuredSocket returns the socket of the node of --config. A node keeps running after a faulty
// edit, so a fault is only a warning if that node can be found.
func (a *app) configuredSocket() (string, error) {
	c, fault := a.loadConfig()
	if fault == nil {
		// An edit of admin.socket takes effect at the next start.
		unit := a.unitSocket()
		if unit != "" && unit != c.Admin.Socket && !isLiveSocket(c.Admin.Socket) && isSocketOf(c, unit) {
			return unit, nil
		}
		return c.Admin.Socket, nil
	}
	if c == nil {
		o := config.LoadOptions{File: a.config, WithoutSecrets: true, SkipMalformed: true}
		if c, _ = config.Load(o); c == nil {
			c = new(config.Config)
		}
	}
	socket, err := a.socketOfIncomplete(c)
	switch {
	case err != nil:
		return "", err
	case socket == "" && lacksOnlyData(c, fault):
		return "", fmt.Errorf("%v\nIf the node runs as redis-server with the directive dir DIR, "+
			"use --socket DIR/%s", fault, redisServerSocket)
	case socket == "": // fault is not wrapped, because a missing file would pass for a stopped node
		return "", fmt.Errorf("%v\nIf the node is running, use --socket PATH to reach it", fault)
	case !lacksOnlyData(c, fault):
		a.configWarning.Do(func() { a.warn(fault.Error()) })
	}
	return socket, nil
}

// lacksOnlyData reports whether c is valid for repld redis-server, which supplies the directory.
func lacksOnlyData(c *config.Config, fault error) bool {
	e, ok := errors.AsType[*config.Error](fault)
	return ok && c.Data == "" && len(e.Problems) == 1 && e.Problems[0].Key == "data"
}

// socketOfIncomplete returns the socket of the node of an incomplete configuration, or "".
func (a *app) socketOfIncomplete(c *config.Config) (string, error) {
	for _, path := range []string{c.Admin.Socket, a.unitSocket()} {
		if path != "" && isLiveSocket(path) {
			return path, nil
		}
	}
	if c.Data != "" || c.Node == "" {
		return "", nil
	}
	nodes, ok := a.findRedisNode(a.config)
	switch {
	case !ok:
		return "", severalNodesError(nodes)
	case !nodes[0].running:
		return cmp.Or(c.Admin.Socket, nodes[0].socket), nil
	}
	return nodes[0].socket, nil
}

func isSameFile(path, other string) bool {
	a, errA := os.Stat(path)
	b, errB := os.Stat(other)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// unitSocket returns the socket in the runtime directory of the systemd unit that reads --config,
// or "" if none does.
func (a *app) unitSocket() string {
	file, err := filepath.Abs(a.config)
	name := filepath.Base(filepath.Dir(file))
	ofUnit := name == "repld" || strings.HasPrefix(name, "repld-")
	if err != nil || !ofUnit || file != filepath.Join(a.root, "etc", name, "repld.yml") {
		return ""
	}
	return filepath.Join(a.root, "run", name, "admin.sock")
}

func isLiveSocket(path string) bool {
	c, err := unixsocket.Dial(context.Background(), path, time.Second)
	return err == nil && c.Close() == nil
}

// isSocketOf reports whether the node at path has the names in c.
func isSocketOf(c *config.Config, path string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), locationsTimeout)
	defer cancel()
	node := admin.NewClient(path)
	defer node.Close()
	all, err := node.Locations(ctx)
	return err == nil && len(all) > 0 && all[0].Cluster == c.Cluster && all[0].Node == c.Node
}
