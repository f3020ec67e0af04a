package main

import "slices"

// position says where the working directory is.
type position int

const (
	outsideNodes position = iota
	// belowRedisDir is any other directory in that of a node, which may be of another kind.
	belowRedisDir
	inRedisDir // the directory that the directive dir of a node names
)

// nodeQuery is what the user has said about the node.
type nodeQuery struct {
	position position
	hasFile  bool // --config is a file without data
	hasNames bool // it has both cluster and node
}

// fileMatch is what a node tells about its relation to --config.
type fileMatch int

const (
	matchUnknown fileMatch = iota // there is no file, or the node is stopped or older
	matchNone                     // it has other names, or neither of the following is true
	matchNames                    // it has both names in the file
	matchFile                     // it has read the file
)

// redisNode is a node in place of Redis, near the user or in an installed place.
type redisNode struct {
	socket  string
	near    bool // the working directory is in or below its directory
	trusted bool // only a trusted user can have created it
	running bool // false unless it is trusted
	match   fileMatch
}

// chooseNode is the rule that selects a node in place of Redis. It returns all nodes that the user
// may mean, and ok if there is only one and a command may use it.
func chooseNode(q nodeQuery, nodes []redisNode) (candidates []redisNode, ok bool) {
	fileIsRead := slices.ContainsFunc(nodes, func(n redisNode) bool { return n.match == matchFile })
	anywhere := q.position == outsideNodes || (q.position == belowRedisDir && q.hasNames)
	for _, n := range nodes {
		fitsFile := n.match == matchFile || (n.match != matchNone && !fileIsRead)
		if fitsFile && (n.near || anywhere) {
			candidates = append(candidates, n)
		}
	}
	if len(candidates) != 1 || !candidates[0].trusted {
		return candidates, false
	}
	if !q.hasFile {
		return candidates, candidates[0].running
	}
	return candidates, candidates[0].match != matchUnknown || q.position == inRedisDir
}
