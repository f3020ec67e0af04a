package group

import (
	"context"
	"fmt"
	"strings"
	"time"

	"repld/failover"
)

// serveAlone promotes a node without peers. It retries until it or an operator succeeds, because
// the token store may answer later and no other node would try (R12).
func (g *Group) serveAlone(ctx context.Context) error {
	const alarm = "not-promoted"
	again := time.NewTicker(time.Second)
	defer again.Stop()
	for logged := false; ctx.Err() == nil; {
		err := g.promoteAlone(ctx)
		if err == nil {
			g.Alarms.Clear(alarm)
			return nil
		}
		if !logged && ctx.Err() == nil {
			g.logger.Error("single node not promoted, trying again", "error", err)
			logged = true
		}
		g.Alarms.Raise(alarm, fmt.Sprintf("this node has no peers and could not take over: %v", err))
		select {
		case <-again.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// tokenReadTimeout bounds one read of the token.
const tokenReadTimeout = 5 * time.Second

// promoteAlone promotes this node unless its membership, epoch file or token names another node
// that may be active (R20).
func (g *Group) promoteAlone(ctx context.Context) error {
	if g.Gate.openedEpoch.Load() != 0 {
		return nil // an operator has promoted it
	}
	load, cancel := context.WithTimeout(ctx, tokenReadTimeout)
	defer cancel()
	token, err := g.ownToken.Load(load)
	if err != nil {
		return fmt.Errorf("load token: %w", err)
	}
	tenures := []failover.Tenure{g.Fence.State().Last()}
	ahead := token.Epoch > g.Fence.Epoch()
	if token.Epoch >= g.Fence.Epoch() {
		tenures = append(tenures, failover.Tenure{Holder: token.Holder, Sync: token.Sync})
	}
	if others := g.Members.Get().Others(g.o.Name, tenures...); len(others) > 0 {
		return fmt.Errorf("it belongs to a cluster with %s: put peers back into its configuration, "+
			"or, if the other nodes are gone for good, run: replctl promote %s",
			strings.Join(others, ", "), g.o.Name)
	}
	if ahead && g.o.Token == nil {
		// The token is in the data directory, so no volume is missing: a start was interrupted.
		if err := g.Fence.Observe(token.Epoch, token.Holder, token.Sync); err != nil {
			return err
		}
	}
	_, err = g.Runner.Promote(ctx, failover.PromoteOptions{Reason: "single node"}, func(string) {})
	return err
}
