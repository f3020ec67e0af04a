package group

import (
	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// Programs before 0.2 cannot read the records that collections need (wal.KindEffects2). So the first one is only written once every other data node has said that it
// can. From then on none that cannot is let in: it would acknowledge what it could never serve.

// newRecords is the version of the protocol between nodes whose programs know them.
const newRecords = 3

// readers are the other data nodes, as those who have to read what is written here.
type readers struct{ *peers.Others }

// allowNewRecords is asked before the first of them is written.
func (r readers) allowNewRecords() error {
	for _, peer := range r.Data() {
		spoke := r.Mesh.Spoke(peer)
		if spoke >= newRecords {
			continue
		}
		why := "was not there since this node started"
		if spoke > 0 {
			why = "runs a program that does not: start the new one there"
		}
		return resp.Errorf("ERR", "lists, hashes, sets, sorted sets and databases other than 0 can be written once all data nodes know them, and node %s %s. Nothing was done", peer, why)
	}
	r.requireNewRecords()
	return nil
}

func (r readers) requireNewRecords() {
	for _, peer := range r.Data() {
		r.Mesh.Require(peer, newRecords)
	}
}

// evaluator makes what evaluates writes on the state that is open.
func (r readers) evaluator(st *kv.Store) *kv.Sequencer {
	if st.NewRecords() {
		r.requireNewRecords()
	}
	q := st.NewSequencer()
	q.Allow(r.allowNewRecords)
	return q
}
