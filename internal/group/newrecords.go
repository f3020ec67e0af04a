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
		why := "has not connected since this node started"
		if spoke > 0 {
			why = "runs an older version and must be upgraded"
		}
		return resp.Errorf("ERR", "lists, hashes, sets, sorted sets and databases other than 0 can be written only when all data nodes support them, but node %s %s. Nothing was done", peer, why)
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
