package group

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/backend"
	"repld/wal"
)

// The first peer protocol versions whose nodes can read state version 2 (wal.KindEffects2) and 3.
const (
	effects2ProtocolVersion = 3
	state3ProtocolVersion   = 4
)

// formatGate lets an active raise the state version only if all other data nodes can read it. From
// then on older nodes are refused, because they would acknowledge records that they could never
// serve. Version 2 begins with the first write that needs it. Version 3 begins with the first write
// of a new cluster, or when an operator finalizes an upgrade.
type formatGate struct {
	*peers.Client
	newCluster atomic.Bool  // this active found no write in the log, and has met no older node
	required   atomic.Int32 // the protocol version that data nodes need
}

// newSequencer returns a kv.Sequencer that evaluates writes against st, subject to this gate.
func (r *formatGate) newSequencer(st *kv.Store, log *wal.Log) *kv.Sequencer {
	switch st.FormatVersion() {
	case layout.PositionVersion2:
		r.require(effects2ProtocolVersion)
	case layout.PositionVersion3:
		r.require(state3ProtocolVersion)
	}
	r.newCluster.Store(st.FormatVersion() == layout.PositionVersion && neverWritten(log))
	q := st.NewSequencer()
	q.SetFormatGate(r.allowVersion2)
	q.RaiseFormatWhen(func() bool {
		ok := r.startsAtVersion3()
		if ok {
			r.require(state3ProtocolVersion)
		}
		return ok
	})
	return q
}

// neverWritten reports whether the log is complete and holds no write.
func neverWritten(log *wal.Log) bool {
	for lsn := wal.LSN(1); lsn <= log.End().LSN; {
		f, err := log.FrameAt(lsn)
		if err != nil {
			return false
		}
		written := false
		err = f.Each(func(r wal.Record) error { written = written || r.Kind.Effects(); return nil })
		if err != nil || written {
			return false
		}
		lsn = f.Last() + 1
	}
	return true
}

// startsAtVersion3 reports whether this is a new cluster whose data nodes all support version 3.
func (r *formatGate) startsAtVersion3() bool {
	if !r.newCluster.Load() {
		return false
	}
	all := true
	for _, peer := range r.Data() {
		spoke := r.Mesh.Spoke(peer)
		all = all && spoke >= state3ProtocolVersion
		if spoke > 0 && spoke < state3ProtocolVersion {
			r.newCluster.Store(false)
		}
	}
	return all
}

// allowVersion2 is called before the first record of version 2 is written. It returns an error if a
// data node may be unable to read it.
func (r *formatGate) allowVersion2() error {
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
	r.require(effects2ProtocolVersion)
	return nil
}

// checkVersion3 returns an error unless every data node is connected and can read version 3. A node
// that is not connected may have been downgraded.
func (r *formatGate) checkVersion3() error {
	var problems []string
	for _, peer := range r.Data() {
		switch {
		case r.Mesh.Speaks(peer, state3ProtocolVersion):
		case peers.Connected(r.Mesh, peer):
			problems = append(problems, fmt.Sprintf("node %s runs an older version: upgrade it", peer))
		default:
			problems = append(problems, fmt.Sprintf("node %[1]s is not connected: start it, or run replctl node remove %[1]s", peer))
		}
	}
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

// require refuses data nodes with a lower protocol version from now on.
func (r *formatGate) require(version int32) {
	r.required.Store(max(r.required.Load(), version))
	for _, peer := range r.Data() {
		r.admit(peer)
	}
}

// admit reports whether a data node may be able to read the state. If not, it disconnects the node,
// and the next handshake reports the reason.
func (r *formatGate) admit(peer string) bool {
	version := int(r.required.Load())
	if version == 0 {
		return true
	}
	r.Mesh.Require(peer, version)
	if spoke := r.Mesh.Spoke(peer); spoke == 0 || spoke >= version {
		return true
	}
	r.Mesh.Drop(peer, fmt.Errorf("node %s cannot read the cluster's data: upgrade repld on that node", peer))
	return false
}
