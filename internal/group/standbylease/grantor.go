package standbylease

import (
	"context"
	"time"

	"repld/failover"
	"repld/internal/group/standbylease/rule"
	"repld/internal/group/store"
	"repld/wal"
)

// Request asks the active for a lease.
type Request struct {
	Node  string    `json:"node"`
	Epoch wal.Epoch `json:"epoch"`
}

// horizonSlack is the largest forward step of the active's clock that a lease does not delay.
const horizonSlack = time.Second

// Grantor answers the requests of standbys. All fields are required.
type Grantor struct {
	Ledger       *Ledger
	Log          *wal.Log
	State        *store.State
	Linearizable bool               // client.reads
	Active       func() rule.Active // is called with the lock of the Ledger
	// Closed reports whether clients are kept from the data. It must do so before the record that
	// says so is applied.
	Closed        func() bool
	ReportsMisses func() bool      // keymiss events are on
	Now           func() time.Time // the agreed time
}

// Grant serves [peers.PathStandbyLease].
func (g *Grantor) Grant(_ context.Context, r Request) (rule.Grant, error) {
	st, err := g.State.Acquire()
	if err != nil {
		return rule.Grant{}, err
	}
	defer g.State.Release()
	applied := st.Applied().LSN // first, so that the conditions reflect these records
	size, err := st.SizeStatus()
	node := &g.Ledger.node
	switch {
	case err != nil:
		return rule.Grant{}, err
	case !node.Enabled:
		return rule.Grant{Refusal: rule.ActiveOff}, nil
	case !g.Linearizable:
		return rule.Grant{Refusal: rule.NotLinearizable}, nil
	case g.Closed():
		return rule.Grant{Refusal: rule.Closed}, nil
	case g.ReportsMisses():
		return rule.Grant{Refusal: rule.ReportsMisses}, nil
	case size.Limit.Policy.IsLRU():
		return rule.Grant{Refusal: rule.EvictsByRecency}, nil
	}
	period, refusal := g.decide(r)
	if refusal != "" {
		return rule.Grant{Refusal: refusal}, nil
	}
	until := node.Clock() + period
	valid := func() bool { return node.Clock() < until }
	horizon := st.LimitExpiry(g.Now(), time.Duration(period)+horizonSlack, valid)
	return rule.Grant{For: period, Applied: applied, End: g.Log.End().LSN, Horizon: horizon}, nil
}

func (g *Grantor) decide(r Request) (failover.Mono, rule.Reason) {
	l := g.Ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.Grant(r.Node, r.Epoch, g.Active(), l.node.Clock())
}
