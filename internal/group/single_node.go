package group

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/archiving"
	"repld/internal/group/election"
	"repld/internal/group/origin"
	"repld/internal/redis/backend"
)

// singleNode promotes a node that has no peers, unless another node may be active (R20).
type singleNode struct {
	o        *Options
	gate     *writeGate
	refuse   func(why error) // sets the reply to writes
	fence    *failover.Fence
	ownToken *origin.GuardedTokenStore
	runner   *failover.Runner
	members  *election.Members
	ship     *archiving.Shipper
	alarms   *alarms.Registry
	logger   *slog.Logger

	blankRefused bool // the last promotion was refused because the group may have had data
}

// serveAlone promotes a node without peers. It retries until it or an operator succeeds, because
// the token store may answer later and no other node would try (R12).
func (n *singleNode) serveAlone(ctx context.Context) error {
	const alarm = "not-promoted"
	again := time.NewTicker(time.Second)
	defer again.Stop()
	for logged := false; ctx.Err() == nil; {
		err := n.promoteAlone(ctx)
		if err == nil {
			n.alarms.Clear(alarm)
			return nil
		}
		if !logged && ctx.Err() == nil {
			n.logger.Error("single node not promoted, trying again", "error", err)
			logged = true
		}
		n.alarms.Raise(alarm, fmt.Sprintf("this node has no peers and could not take over: %v", err))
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
func (n *singleNode) promoteAlone(ctx context.Context) error {
	if n.gate.openedEpoch.Load() != 0 {
		return nil // an operator has promoted it
	}
	load, cancel := context.WithTimeout(ctx, tokenReadTimeout)
	defer cancel()
	token, err := n.ownToken.Load(load)
	if err != nil {
		return fmt.Errorf("load token: %w", err)
	}
	tenures := []failover.Tenure{n.fence.State().Last()}
	ahead := token.Epoch > n.fence.Epoch()
	if token.Epoch >= n.fence.Epoch() {
		tenures = append(tenures, failover.Tenure{Holder: token.Holder, Sync: token.Sync})
	}
	if others := n.members.Get().Others(n.o.Name, tenures...); len(others) > 0 {
		err := fmt.Errorf("it belongs to a cluster with %s: put peers back into its configuration "+
			"(--config or REPLD_CONFIG), or, if the other nodes are stopped for good, run: "+
			"replctl promote %s --allow-data-loss", strings.Join(others, ", "), n.o.Name)
		n.refuse(backend.Errorf("READONLY",
			"You can't write against a read only replica. This node has no peers, but %v", err))
		return err
	}
	if ahead && n.o.Token == nil {
		// The token is in the data directory, so no volume is missing: a start was interrupted.
		if err := n.fence.Observe(token.Epoch, token.Holder, token.Sync); err != nil {
			return err
		}
	}
	if n.blankRefused { // a survey logs nothing, and changes no role
		_, err := n.runner.Prepare(ctx, failover.PromoteOptions{})
		if isRefusedFor(err, failover.ReasonAllBlank) {
			return err
		}
	}
	_, err = n.runner.Promote(ctx, failover.PromoteOptions{Reason: "single node"}, func(string) {})
	n.blankRefused = isRefusedFor(err, failover.ReasonAllBlank)
	return err
}

// followArchive replays the archive until ctx is done or the node is promoted. A node that has been
// promoted serves as a single node.
func (n *singleNode) followArchive(ctx context.Context) error {
	if !n.ship.Shipping() {
		return n.serveAlone(ctx)
	}
	n.ship.Run(ctx)
	<-ctx.Done() // the promotion in progress does the rest
	return nil
}
