package group

import (
	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// Versions before 0.2 cannot read the record format that collections need (wal.KindEffects2). The
// first such record is therefore written only after every other data node has reported support for
// it. From then on, nodes without support are refused, because they would acknowledge records that
// they could never serve.

// effects2ProtocolVersion is the first peer protocol version that supports wal.KindEffects2.
const effects2ProtocolVersion = 3

// formatGate allows the new record format only if all other data nodes can read it.
type formatGate struct{ *peers.Client }

// allowNewRecords is called before the first record in the new format is written. It returns an
// error if a data node may be unable to read it.
func (r formatGate) allowNewRecords() error {
	for _, peer := range r.Data() {
		spoke := r.Mesh.Spoke(peer)
		if spoke >= effects2ProtocolVersion {
			continue
		}
		why := "has not connected since this node started"
		if spoke > 0 {
			why = "runs an older version and must be upgraded"
		}
		return backend.Errorf("ERR", "lists, hashes, sets, sorted sets and databases other than 0 can be written only when all data nodes support them, but node %s %s. Nothing was done", peer, why)
	}
	r.requireNewRecords()
	return nil
}

func (r formatGate) requireNewRecords() {
	for _, peer := range r.Data() {
		r.Mesh.Require(peer, effects2ProtocolVersion)
	}
}

// newSequencer returns a kv.Sequencer that evaluates writes against st, subject to this gate.
func (r formatGate) newSequencer(st *kv.Store) *kv.Sequencer {
	if st.UsesFormatV2() {
		r.requireNewRecords()
	}
	q := st.NewSequencer()
	q.SetFormatGate(r.allowNewRecords)
	return q
}
