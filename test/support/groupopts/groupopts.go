// Package groupopts gives tests the options that their nodes start from.
package groupopts

import "repld/internal/group"

// New returns [group.DefaultOptions] for a node of a test. Since a test runs many nodes, often on
// disks in memory, the node has a smaller cache, reserves no disk space, and takes checkpoints only
// on request.
func New(cluster, name, dir string) group.Options {
	o := group.DefaultOptions()
	o.Cluster, o.Name, o.Dir = cluster, name, dir
	o.State.Cache = 64 << 20
	o.Disk.Reserve = 0
	o.Checkpoints.Every, o.Checkpoints.Age = 0, 0
	return o
}
