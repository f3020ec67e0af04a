package main

import (
	"slices"
	"testing"
)

// machine is a case of [chooseNode]. The socket of a node is its place in machinePlaces.
type machine struct {
	nodeQuery
	nodes []redisNode
}

// machinePlaces are in the order in which release 0.7.0 has searched them.
var machinePlaces = []redisNode{
	{socket: "first", near: true}, {socket: "second", near: true},
	{socket: "package"}, {socket: "image"},
}

// statesOf returns all that may be observed of a node.
func statesOf(n redisNode, q nodeQuery) (states []redisNode) {
	if n.near && q.position == outsideNodes {
		return nil
	}
	if n.near {
		states = append(states, n)
	}
	n.trusted = true
	states = append(states, n)
	n.running = true
	states = append(states, n)
	for _, n.match = range []fileMatch{matchNone, matchNames, matchFile} {
		if q.hasFile && (n.match != matchNames || q.hasNames) {
			states = append(states, n)
		}
	}
	return states
}

func allMachines() (all []machine) {
	for _, where := range []position{outsideNodes, belowRedisDir, inRedisDir} {
		all = append(all, machine{nodeQuery: nodeQuery{where, false, false}},
			machine{nodeQuery: nodeQuery{where, true, false}},
			machine{nodeQuery: nodeQuery{where, true, true}})
	}
	for _, place := range machinePlaces {
		for _, m := range all { // these remain, without a node in that place
			for _, n := range statesOf(place, m.nodeQuery) {
				all = append(all, machine{m.nodeQuery, append(slices.Clone(m.nodes), n)})
			}
		}
	}
	return all
}

func (m machine) filter(keep func(redisNode) bool) []redisNode {
	return slices.DeleteFunc(slices.Clone(m.nodes), func(n redisNode) bool { return !keep(n) })
}

// fits reports whether nothing speaks against n. That it is stopped does not.
func (m machine) fits(n redisNode) bool {
	readers := m.filter(func(n redisNode) bool { return n.match == matchFile })
	switch {
	case n.match == matchNone, len(readers) > 0 && !slices.Contains(readers, n):
		return false
	case m.position == inRedisDir:
		return n.near
	case m.position == belowRedisDir:
		return n.near || m.hasNames
	}
	return true
}

// choiceOf070 returns the node that release 0.7.0 has chosen, if any.
func (m machine) choiceOf070() []redisNode {
	isHere := func(n redisNode) bool { return m.position == inRedisDir && n.near && n.trusted }
	first := m.filter(func(n redisNode) bool { return isHere(n) && n.socket == "first" })
	running := m.filter(func(n redisNode) bool { return isHere(n) && n.running })
	named := m.filter(func(n redisNode) bool {
		return m.hasNames && n.match >= matchNames && (isHere(n) || !n.near)
	})
	switch {
	case !m.hasFile && len(running) == 1:
		return running
	case m.hasFile && len(first) == 1:
		return first
	}
	return named[:min(1, len(named))]
}

// violation says what is wrong with the choice on m, or returns "".
func (m machine) violation() string {
	candidates, ok := chooseNode(m.nodeQuery, m.nodes)
	fitting := m.filter(m.fits)
	isOnly := len(fitting) == 1
	switch {
	case !slices.Equal(candidates, fitting):
		return "the advice names other nodes than those that fit"
	case ok && !isOnly:
		return "the chosen node is not the only one that fits"
	case ok && !fitting[0].trusted:
		return "an untrusted socket is chosen"
	case ok && m.hasFile && fitting[0].match == matchUnknown && m.position != inRedisDir:
		return "neither the file nor the directory points to the chosen node"
	case ok && !m.hasFile && !fitting[0].running:
		return "a stopped node is chosen without its settings"
	case !ok && isOnly && slices.Equal(m.choiceOf070(), fitting):
		return "the choice of release 0.7.0 is lost, although only that node fits"
	case !ok && isOnly && fitting[0].running && (!m.hasFile || fitting[0].match != matchUnknown):
		return "the only node that fits runs, but is refused"
	}
	for i, n := range m.nodes {
		stopped := slices.Clone(m.nodes)
		stopped[i].running = false
		stopped[i].match = matchUnknown
		after, chosen := chooseNode(m.nodeQuery, stopped)
		// Once a node has stopped, nothing shows that it has read the file.
		if chosen && m.fits(n) && n.match != matchFile && after[0].socket != n.socket {
			return "the stop of a candidate selects another node"
		}
	}
	return ""
}

// A node is chosen only if no other, running or stopped, fits all that the user has given and the
// working directory. Release 0.7.0 chose the same one, wherever its choice met that condition.
func TestOnlyTheOneNodeThatFitsIsChosen(t *testing.T) {
	all := allMachines()
	for _, m := range all {
		if problem := m.violation(); problem != "" {
			t.Fatalf("%s: %+v", problem, m)
		}
	}
	t.Logf("%d cases", len(all))
}
