package group

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"repld/failover"
	"repld/internal/base/writelimit"
	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/backend"
	"repld/wal"
)

// protocolFor returns the first peer protocol version whose nodes can read a state version from 2
// (wal.KindEffects2) on.
func protocolFor(stateVersion int) int {
	return [...]int{
		layout.PositionVersion2: 3,
		layout.PositionVersion3: 4,
		layout.PositionVersion4: 5,
		layout.PositionVersion5: 7,
		layout.PositionVersion6: 8,
	}[stateVersion]
}

// formatGate lets an active raise the state version only if all other data nodes can read it. From
// then on older nodes are refused, because they would acknowledge records that they could never
// serve. Version 2 begins with the first write that needs it. Later ones begin with the first write
// of a new cluster, or when an operator finalizes an upgrade.
type formatGate struct {
	*peers.Client
	newCluster atomic.Bool  // this active found no write in the log, and has met no older node
	required   atomic.Int32 // the protocol version that data nodes need
}

// newEvaluator returns a kv.Evaluator that evaluates writes against st, subject to this gate.
func (r *formatGate) newEvaluator(st *kv.Store, log *wal.Log) *kv.Evaluator {
	r.require(st.FormatVersion())
	r.newCluster.Store(st.FormatVersion() == layout.PositionVersion && neverWritten(log))
	q := st.NewEvaluator()
	q.SetFormatGate(r.allowVersion2)
	q.RaiseFormatWhen(func() int {
		version := r.initialVersion()
		r.require(version)
		return version
	})
	return q
}

// withStoresUsers returns a function like [Options.Service] that also sets StoresUsers, once this
// gate requires the state version with replicated users.
func (r *formatGate) withStoresUsers(configured func() *failover.Service) func() *failover.Service {
	type derived struct{ from, service *failover.Service }
	var last atomic.Pointer[derived]
	return func() *failover.Service {
		from := configured()
		if from == nil || int(r.required.Load()) < protocolFor(kv.UsersVersion) {
			return from
		}
		d := last.Load()
		if d == nil || d.from != from {
			service := *from
			service.StoresUsers = true
			d = &derived{from, &service}
			last.Store(d)
		}
		return d.service
	}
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

// initialVersion returns the highest state version that all data nodes of a new cluster can read.
// It returns 0 if that is below 3, or the cluster is not new.
func (r *formatGate) initialVersion() int {
	if !r.newCluster.Load() {
		return 0
	}
	version := kv.LatestVersion
	for _, peer := range r.Data() {
		spoke := r.Mesh.Spoke(peer)
		for version >= layout.PositionVersion3 && spoke < protocolFor(version) {
			version--
		}
		if spoke > 0 && spoke < protocolFor(layout.PositionVersion3) {
			r.newCluster.Store(false)
		}
	}
	if version < layout.PositionVersion3 {
		return 0
	}
	return version
}

// allowVersion2 is called before the first record of version 2 is written. It returns an error if a
// data node may be unable to read it.
func (r *formatGate) allowVersion2() error {
	for _, peer := range r.Data() {
		spoke := r.Mesh.Spoke(peer)
		if spoke >= protocolFor(layout.PositionVersion2) {
			continue
		}
		why := "has not connected since this node started"
		if spoke > 0 {
			why = "runs an older version and must be upgraded"
		}
		return writelimit.StateVersion.Mark(
			backend.Errorf("ERR", "lists, hashes, sets, sorted sets and databases other than 0 can be written only when all data nodes support them, but node %s %s. Nothing was done", peer, why))
	}
	r.require(layout.PositionVersion2)
	return nil
}

// checkVersion returns an error unless every data node is connected and can read a state version. A
// node that is not connected may have been downgraded.
func (r *formatGate) checkVersion(stateVersion int) error {
	var problems []string
	for _, peer := range r.Data() {
		switch {
		case r.Mesh.Speaks(peer, protocolFor(stateVersion)):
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

// require refuses data nodes that cannot read a state version from now on.
func (r *formatGate) require(stateVersion int) {
	if stateVersion < layout.PositionVersion2 {
		return
	}
	r.required.Store(max(r.required.Load(), int32(protocolFor(stateVersion))))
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
