package setup

import (
	"fmt"
	"slices"
	"strings"
)

// size counts the members of a cluster or group.
type size struct{ dataNodes, voters int }

// The sizes below which an update shrinks nothing. The defaults of sync.k and token.store depend on
// them.
var (
	minCluster = size{dataNodes: 2, voters: 2}
	minGroup   = size{dataNodes: 2} // all peers vote in it
	minShard   = size{dataNodes: 2, voters: shardVoters}
)

// resizing is the effect of an update on a cluster or group.
type resizing struct{ before, after, least size }

func (r resizing) shrinksTooFar() bool {
	return r.after.dataNodes < min(r.before.dataNodes, r.least.dataNodes) ||
		r.after.voters < min(r.before.voters, r.least.voters)
}

// decidePeers reports whether an update may write the named nodes as the peers of each of them.
// listed has the peers in all files of the folder.
//
// A file can stay on a machine after the members have changed again. If it listed one data node,
// that node would acknowledge writes alone, and could start a second cluster after losing its disk.
// A file therefore keeps two, and loses a peer only if the operator says that it has left.
func decidePeers(listed, named, removed []string, sizes ...resizing) (write bool, err error) {
	for _, name := range named {
		if slices.Contains(removed, name) {
			return false, fmt.Errorf("%s is named both as a member and in --removed", name)
		}
	}
	var omitted []string
	for _, name := range listed {
		if !slices.Contains(slices.Concat(named, removed, omitted), name) {
			omitted = append(omitted, name)
		}
	}
	if omitted != nil {
		return false, fmt.Errorf("the command omits %s: name every member (see replctl node list), "+
			"and each node that has left with --removed NAME", strings.Join(omitted, ", "))
	}
	return !slices.ContainsFunc(sizes, resizing.shrinksTooFar), nil
}

// resizings returns the effect of the update on the cluster, and on each group that it names.
func (u *updater) resizings() []resizing {
	cluster := resizing{least: minCluster}
	for _, p := range u.model.Peers {
		cluster.before.add(p.Role == "witness")
	}
	for _, m := range u.Members {
		cluster.after.add(m.Witness)
	}
	all := []resizing{cluster}
	for _, listed := range u.model.Groups {
		g := u.groupMembers(listed.Name)
		r := resizing{
			before: groupSize(listed.Nodes, listed.Witnesses, cluster.before),
			after:  groupSize(g.Nodes, g.Witnesses, cluster.after),
			least:  minGroup,
		}
		if u.model.SlotSpace != "" && listed.Slots != "" {
			r.least = minShard
		}
		all = append(all, r)
	}
	return all
}

func (s *size) add(witness bool) {
	s.voters++
	if !witness {
		s.dataNodes++
	}
}

// groupSize returns the size of a group. One that lists no nodes has those of the cluster.
func groupSize(nodes, witnesses []string, cluster size) size {
	if len(nodes) == 0 {
		return cluster
	}
	return size{dataNodes: len(nodes), voters: len(nodes) + len(witnesses)}
}
