package node

import (
	"sync/atomic"

	"repld/internal/group"
	"repld/internal/migrate"
	"repld/internal/reshard"
)

// loaders are the two services that fill a group with data from elsewhere, and close it to clients
// meanwhile. The group knows them as one importer. Both exist before any of its tasks runs.
type loaders struct {
	*migrate.Importer
	reshard    *reshard.Service
	restricted restrictions
}

var _ group.Importer = (*loaders)(nil)

func (l *loaders) setReshard(s *reshard.Service) {
	l.reshard = s
	l.restricted.set(byReshard, s.Gate() != nil)
}

// OnPromoted implements [group.Importer].
func (l *loaders) OnPromoted() {
	l.Importer.OnPromoted()
	l.reshard.OnPromoted()
}

// ExpirySuspended implements [group.Importer].
func (l *loaders) ExpirySuspended() bool {
	return l.Importer.ExpirySuspended() || l.reshard.Suspended()
}

// Loading implements [group.Importer]. It is called for each key that a client reads, so it costs
// one atomic load while clients are served.
func (l *loaders) Loading() bool {
	return l.restricted.any() && (l.Importer.Loading() || l.reshard.Loading())
}

// Closed implements [group.Importer].
func (l *loaders) Closed() string {
	if gate := l.reshard.Gate(); gate != nil {
		return gate.Message
	}
	return ""
}

// restrictions is the set of the loaders that keep clients out.
type restrictions struct{ bits atomic.Uint32 }

type restriction uint32

const (
	byImport restriction = 1 << iota
	byReshard
)

func (r *restrictions) any() bool { return r.bits.Load() != 0 }

func (r *restrictions) set(which restriction, on bool) {
	if on {
		r.bits.Or(uint32(which))
	} else {
		r.bits.And(^uint32(which))
	}
}
