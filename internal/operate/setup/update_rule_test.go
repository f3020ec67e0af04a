package setup

import (
	"math/bits"
	"testing"
)

const (
	modelNodes         = 4
	everyNode  nodeSet = 1<<modelNodes - 1
)

// nodeSet has a bit for each node of the model.
type nodeSet uint8

func (s nodeSet) has(node int) bool { return s&(1<<node) != 0 }

func (s nodeSet) names() (names []string) {
	for node := range modelNodes {
		if s.has(node) {
			names = append(names, string(rune('a'+node)))
		}
	}
	return names
}

// modelFolder has the peers in the file of each node. A file without peers joins a cluster.
type modelFolder [modelNodes]nodeSet

func (f modelFolder) listed() (all nodeSet) {
	for _, peers := range f {
		all |= peers
	}
	return all
}

// The model visits every folder that any sequence of commands can leave, however wrong or stale
// they are. It writes one file at a time, so each command can be interrupted anywhere.
func TestNoUpdateLetsOneLostDiskStartSecondCluster(t *testing.T) {
	const abc = 0b111
	seen := map[modelFolder]bool{}
	var accepts [everyNode + 1][everyNode + 1]bool
	for listed := range everyNode + 1 {
		for named := range everyNode + 1 {
			accepts[listed][named] = acceptsAnyCommand(t, listed, named)
		}
	}
	var visit func(modelFolder)
	visit = func(f modelFolder) {
		if seen[f] {
			return
		}
		seen[f] = true
		for named := range everyNode + 1 {
			if !accepts[f.listed()][named] {
				continue
			}
			for node := range modelNodes {
				next := f
				next[node] = 0 // its folder is moved away
				if named.has(node) {
					next[node] = named
				}
				if next[node] == 1<<node {
					t.Fatalf("in %04b, node %d starts a cluster once its own disk is lost", next, node)
				}
				visit(next)
			}
		}
	}
	visit(modelFolder{abc, abc, abc})
	if want := 8 * 8 * 8 * 8; len(seen) != want { // each file joins, or has any of 7 sets of others
		t.Errorf("reached %d folders, want %d", len(seen), want)
	}
}

// acceptsAnyCommand tries the named nodes with each value of --removed. No command may drop a peer
// silently, and the one that the cluster prints must work on every folder.
func acceptsAnyCommand(t *testing.T, listed, named nodeSet) (accepted bool) {
	listedNames, members := listed.names(), named.names()
	for removed := range everyNode + 1 {
		write, err := decidePeers(listedNames, members, removed.names())
		dropped, contradictory := listed&^named&^removed, named&removed
		printed := removed == everyNode&^named && bits.OnesCount8(uint8(named)) > 1
		if (write && dropped|contradictory != 0) || (printed && !write) {
			t.Fatalf("peers %v, members %v, removed %v: %v, %v",
				listedNames, members, removed.names(), write, err)
		}
		accepted = accepted || write
	}
	return accepted
}
