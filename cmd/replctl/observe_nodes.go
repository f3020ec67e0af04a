package main

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/base/datadir"
	"repld/internal/base/unixsocket"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// findRedisNode gives [chooseNode] what exists, and what is in file, which may be "".
func (a *app) findRedisNode(file string) (candidates []redisNode, ok bool) {
	q := nodeQuery{hasFile: file != ""}
	var nodes []redisNode
	q.position, nodes = a.observeNodes()
	if q.hasFile {
		c, _ := config.Load(config.LoadOptions{File: file, WithoutSecrets: true, SkipMalformed: true})
		c = cmp.Or(c, new(config.Config))
		q.hasNames = c.Cluster != "" && c.Node != ""
		for i, n := range nodes {
			if n.running {
				nodes[i].match = askMatch(n.socket, file, c)
			}
		}
	}
	return chooseNode(q, nodes)
}

// observeNodes returns the nodes of the nearest directory that has any, and those in the
// directories of Redis' package and image.
func (a *app) observeNodes() (position, []redisNode) {
	where, nodes := observeNearNodes()
	for i := range nodes {
		nodes[i].near = true
	}
	for _, name := range []string{"var/lib/redis", "data"} {
		dir := filepath.Join(a.root, name)
		// Any user could put a socket into a shared directory.
		if info, err := os.Stat(dir); err != nil || info.Mode()&0o002 != 0 {
			continue
		}
		for _, n := range nodesIn(dir, func(string) bool { return true }) {
			if i := slices.IndexFunc(nodes, n.isSame); i >= 0 {
				nodes[i].trusted = true
				nodes[i].running = n.running
			} else {
				nodes = append(nodes, n)
			}
		}
	}
	return where, nodes
}

func (n redisNode) isSame(other redisNode) bool {
	return filepath.Base(n.data()) == filepath.Base(other.data()) &&
		isSameFile(filepath.Dir(n.data()), filepath.Dir(other.data()))
}

func (n redisNode) data() string { return filepath.Dir(n.socket) }

func observeNearNodes() (position, []redisNode) {
	if nodes := nodesIn(".", isOwn); len(nodes) > 0 || hasAny(".", redisServerTraces...) {
		return inRedisDir, nodes
	}
	dir, _ := os.Getwd() // without one, there are no parents
	dir, _ = filepath.EvalSymlinks(dir)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		parent := filepath.Dir(dir)
		var nodes []redisNode
		hasNodes := hasAny(parent, "repld*.instance", "repld*.importing")
		if hasNodes {
			nodes = nodesIn(parent, isOwn)
		}
		switch i := slices.IndexFunc(nodes, func(n redisNode) bool { return n.data() == dir }); {
		case i >= 0:
			return belowRedisDir, nodes[i : i+1]
		case hasAny(dir, config.DevDir, datadir.IdentityFile):
			return belowRedisDir, nil
		case hasNodes:
			return belowRedisDir, nodes
		}
	}
	if isInDirectoryOfNode() {
		return belowRedisDir, nil
	}
	return outsideNodes, nil
}

// nodesIn returns the instances in a directory of Redis. It connects only to trusted sockets.
func nodesIn(dir string, trusts func(path string) bool) (nodes []redisNode) {
	names, _ := fs.Glob(os.DirFS(dir), "repld*") // the pattern is valid
	names = append(names, "repld")               // dir may not be readable
	for i, name := range names {
		names[i] = strings.TrimSuffix(name, ".importing")
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		data := filepath.Join(dir, name)
		n := redisNode{socket: filepath.Join(data, filepath.Base(redisServerSocket))}
		if socket, err := unixsocket.Find(n.socket); err == nil && exists(socket) {
			n.trusted = trusts(socket)
			n.running = n.trusted && isLiveSocket(socket)
		} else {
			n.trusted = trusts(data) || (!exists(data) && trusts(data+".importing"))
		}
		// Data that was moved aside has a lock and may have a socket, but has no owner.
		hasOwner := exists(data+".instance") || (name == "repld" && hasAny(data, datadir.LockFile))
		if n.running || (hasOwner && exists(data)) || exists(data+".importing") {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// askMatch asks the node at socket how it relates to a file, which has the settings c.
func askMatch(socket, file string, c *config.Config) fileMatch {
	ctx, cancel := context.WithTimeout(context.Background(), locationsTimeout)
	defer cancel()
	node := admin.NewClient(socket)
	defer node.Close()
	running, untold := node.Settings(ctx)
	if untold != nil {
		all, err := node.Locations(ctx)
		if err != nil || len(all) == 0 {
			return matchUnknown
		}
		running = admin.Settings{Cluster: all[0].Cluster, Node: all[0].Node}
	}
	mayHaveNames := cmp.Or(c.Cluster, running.Cluster) == running.Cluster &&
		cmp.Or(c.Node, running.Node) == running.Node
	switch {
	case isSameFile(running.File, file):
		return matchFile
	case c.Cluster == running.Cluster && c.Node == running.Node:
		return matchNames
	case untold != nil && mayHaveNames:
		return matchUnknown
	}
	return matchNone
}

// severalNodesError returns the refusal to choose among candidates, or nil if there are not two.
func severalNodesError(candidates []redisNode) error {
	if len(candidates) < 2 {
		return nil
	}
	var sockets []string
	for _, n := range candidates {
		sockets = append(sockets, n.socket)
	}
	return usageError("several nodes may be meant, running or stopped: use --socket with one of %v",
		sockets)
}
