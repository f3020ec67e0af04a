package coresim

import (
	"repld/failover"
	"repld/wal"
)

// tokenRecord is the content of a token.
type tokenRecord = failover.Record

// tokenStore holds a token and updates it with failover.Advance, as every production store does.
// Without a shared store, each node has one on its disk.
type tokenStore struct {
	record failover.Record
}

func (t *tokenStore) compareAndSet(s *Sim, rev uint64, next failover.Record) error {
	rec, err := failover.Advance(t.record, rev, next)
	if err != nil {
		return err
	}
	if s.mutant(ForgetTenures) {
		rec.History, rec.Forgotten = nil, 0
	}
	t.record = rec
	return nil
}

// accessToken reads the token or, if next is set, updates it, and passes the result to done. A
// shared store's reply may be lost, which leaves the outcome unknown.
func (p *proc) accessToken(what string, rev uint64, next *failover.Record, done func(failover.Record, error)) {
	s := p.s
	act := func(t *tokenStore) (failover.Record, error) {
		if next == nil {
			return t.record, nil
		}
		s.traceEvent(p.n, what, uint64(next.Epoch), rev)
		err := t.compareAndSet(s, rev, *next)
		return t.record, err
	}
	if s.store == nil {
		s.after(s.syncTime(), p, func() { done(act(&p.n.disk.token)) })
		return
	}
	over, connected := false, p.n.connected()
	end := func(r failover.Record, err error) {
		if !over && connected() {
			over = true
			done(r, err)
		}
	}
	s.after(sc/2, p, func() { end(failover.Record{}, errNoAnswer) })
	if s.lost(p.n.id, storeID) {
		return
	}
	s.after(s.delay(), nil, func() {
		rec, err := act(s.store)
		if !s.lost(storeID, p.n.id) {
			s.after(s.delay(), p, func() { end(rec, err) })
		}
	})
}

// epochState is the state that nodes exchange by gossip.
type epochState struct {
	epoch  wal.Epoch
	holder string
	sync   wal.SyncSet
}
