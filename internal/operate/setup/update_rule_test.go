package setup

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strings"
	"testing"

	"repld/internal/operate/config"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

const (
	modelNodes         = 4
	everyNode  nodeSet = 1<<modelNodes - 1
	dataNodes  nodeSet = everyNode >> 1 // the last node is a witness
)

// nodeSet has a bit for each node of the model.
type nodeSet uint8

func (s nodeSet) has(node int) bool { return s&(1<<node) != 0 }

func (s nodeSet) size() size {
	return size{bits.OnesCount8(uint8(s & dataNodes)), bits.OnesCount8(uint8(s))}
}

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
				if next[node].size().dataNodes == 1 {
					t.Fatalf("in %04b, one lost disk leaves all data nodes of file %d blank", next, node)
				}
				if next.listed() != 0 { // an update needs a file with peers
					visit(next)
				}
			}
		}
	}
	visit(modelFolder{abc, abc, abc})
	if want := 7*7*7*5 - 1; len(seen) != want { // each file joins, or has two data nodes
		t.Errorf("reached %d folders, want %d", len(seen), want)
	}
}

// acceptsAnyCommand tries the named nodes with each --removed. No command may drop a peer
// silently, and the one that the cluster prints must work on every folder.
func acceptsAnyCommand(t *testing.T, listed, named nodeSet) (accepted bool) {
	listedNames, members := listed.names(), named.names()
	for removed := range everyNode + 1 {
		write, err := decidePeers(listedNames, members, removed.names(),
			resizing{listed.size(), named.size(), minCluster})
		dropped, contradictory := listed&^named&^removed, named&removed
		printed := removed == everyNode&^named && named.size().dataNodes > 1
		if (write && dropped|contradictory != 0) || (printed && !write) {
			t.Fatalf("peers %v, members %v, removed %v: %v, %v",
				listedNames, members, removed.names(), write, err)
		}
		accepted = accepted || write
	}
	return accepted
}

// The configuration loader judges the real folders after random changes of members.
func TestUpdatedFoldersStartWithSynchronousStandby(t *testing.T) {
	for layout, groups := range map[string][]string{
		"one group": nil, "groups": {"default", "orders"}, "shards": {"g1", "g2"},
	} {
		t.Run(layout, func(t *testing.T) {
			s := newSaved(t, map[string]int{"shards": 2}[layout])
			if layout == "groups" {
				s.edit("abw", "groups: [{name: default}, {name: orders}]\n")
			}
			random := rand.New(rand.NewPCG(seed.Seed(t), 0))
			outcomes := map[bool]int{}
			for min(outcomes[true], outcomes[false]) < testenv.Size(3, 10) {
				u := s.randomUpdate(random, groups)
				result, err := u.Apply()
				noError(t, err)
				outcomes[result.PeersWritten]++
				for _, m := range u.Members {
					s.expectRedundancy(m.Name)
				}
			}
		})
	}
}

// randomUpdate returns a command that a cluster could print.
func (s saved) randomUpdate(random *rand.Rand, groups []string) Update {
	var nodes, flags []string
	members := map[string][]string{}
	kept := random.IntN(3) // a data node of every group
	for i, member := range []string{"a", "b", "c", "w:witness"} {
		if i != kept && random.IntN(4) == 0 {
			nodes = append(nodes, "-"+member[:1])
			continue
		}
		nodes = append(nodes, fmt.Sprintf("%s=192.0.2.%d%s", member[:1], []int{11, 12, 14, 13}[i], member[1:]))
		for _, g := range groups {
			if i == kept || random.IntN(4) > 0 {
				members[g] = append(members[g], member)
			}
		}
	}
	for _, g := range groups {
		flags = append(flags, g+"="+strings.Join(members[g], ","))
	}
	return s.request(strings.Join(nodes, " "), flags...)
}

func (s saved) expectRedundancy(node string) {
	s.t.Helper()
	for _, g := range s.load(node).GroupConfigs() {
		if !g.HasToJoin() && (len(g.DataNodes()) < 2 || g.Sync.K != 1 || g.Token.Store != config.StoreRaft) {
			s.t.Fatalf("group %s has the peers %v, sync.k %d and the store %s:\n%s",
				g.Group, g.Peers, g.Sync.K, g.Token.Store, s.read(node+"/"+ConfigFile))
		}
	}
}
