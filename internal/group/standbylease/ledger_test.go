package standbylease

import (
	"testing"
	"time"

	"repld/failover"
	"repld/test/support/bubble"
	"repld/wal"
)

// R32: the waits that the core simulator does not model. Standby b has a lease of one second.
func TestLedgerWaits(t *testing.T) {
	for name, x := range map[string]struct {
		do    func(*Ledger, *testing.T) error
		waits bool
	}{
		"the same machine reconnects": {func(l *Ledger, _ *testing.T) error {
			l.AdmitStream("b", "first")
			return nil
		}, false},
		"another machine connects": {func(l *Ledger, _ *testing.T) error {
			l.AdmitStream("b", "second")
			return nil
		}, true},
		"the proof of death precedes the lease": {func(l *Ledger, t *testing.T) error {
			l.Dead("b", l.node.Clock()-1)
			return l.Await(t.Context())
		}, true},
		"a forced promotion, and no node has the setting": {func(l *Ledger, t *testing.T) error {
			l.Dead("b", l.node.Clock())
			return l.AwaitEpochStart(t.Context(), wal.EpochStart{LostFrom: 1})
		}, false},
		"a forced promotion, and a peer has the setting": {func(l *Ledger, t *testing.T) error {
			l.Dead("b", l.node.Clock())
			l.PeerGrantsLeases()
			return l.AwaitEpochStart(t.Context(), wal.EpochStart{LostFrom: 1})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				began := time.Now()
				l := NewLedger(Node{
					Name:        "a",
					ActiveLease: func() time.Duration { return time.Second },
					DataPeers:   func() []string { return []string{"b"} },
					Clock:       func() failover.Mono { return failover.Mono(time.Since(began)) },
				})
				l.AdmitStream("b", "first")
				l.assume("b")
				err := x.do(l, t)
				if took := time.Since(began); err != nil || (took >= time.Second) != x.waits {
					t.Errorf("took %s: %v", took, err)
				}
			})
		})
	}
}
