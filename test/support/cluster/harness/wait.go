package harness

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/proc"
	"repld/wal"
)

// RecoveryLimit is how long a cluster may take to become healthy.
const RecoveryLimit = 2 * time.Minute

// ErrTimeout is in the error of a wait that ran out of time.
var ErrTimeout = errors.New("not within the time limit")

// Until calls ok until it returns nil. It returns the last error if ctx ends, if limit has passed
// ([ErrTimeout]), or if that error is [proc.ErrExited].
func Until(ctx context.Context, limit time.Duration, ok func() error) error {
	return poll(ctx, 10*time.Millisecond, limit, ok)
}

// UntilSlowly is like [Until], for requests that would load the nodes if they were repeated often.
func UntilSlowly(ctx context.Context, limit time.Duration, ok func() error) error {
	return poll(ctx, 100*time.Millisecond, limit, ok)
}

func poll(ctx context.Context, interval, limit time.Duration, ok func() error) error {
	for deadline := time.Now().Add(limit); ; {
		err := ok()
		if err == nil || errors.Is(err, proc.ErrExited) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w of %v: %w", ErrTimeout, limit, err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		case <-time.After(interval):
		}
	}
}

// WaitActive waits until a node that is not in except is active in an epoch above epoch.
func (c *Cluster) WaitActive(
	ctx context.Context, epoch wal.Epoch, limit time.Duration, except ...*Node,
) (active *Node, status admin.NodeStatus, err error) {
	err = Until(ctx, limit, func() (err error) {
		active, status, err = FindActive(ctx, epoch, c.Running(except...))
		return err
	})
	return active, status, err
}

// FindActive returns the first of nodes that is active in an epoch above epoch.
func FindActive(ctx context.Context, epoch wal.Epoch, nodes []*Node) (*Node, admin.NodeStatus, error) {
	answers := ""
	for _, n := range nodes {
		s, err := n.Status(ctx)
		if err == nil && s.Role == admin.RoleActive && s.Epoch > epoch {
			return n, s, nil
		}
		answers += fmt.Sprintf(" [%s: %s at epoch %d, %v]", n.Name, s.Role, s.Epoch, err)
	}
	return nil, admin.NodeStatus{}, fmt.Errorf("no node is active above epoch %d:%s", epoch, answers)
}

// CheckPeers returns the status of the node's group, and an error unless it reaches all members.
func (n *Node) CheckPeers(ctx context.Context) (admin.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	status, err := n.Admin().Status(ctx, false)
	if err != nil {
		return status, err
	}
	for _, peer := range status.Nodes {
		if peer.Error != "" {
			return status, fmt.Errorf("%s does not reach %s: %s", n.Name, peer.Node, peer.Error)
		}
	}
	return status, nil
}

// CheckConnected returns an error unless each of the nodes reaches all members.
func CheckConnected(ctx context.Context, nodes ...*Node) error {
	for _, n := range nodes {
		if _, err := n.CheckPeers(ctx); err != nil {
			return err
		}
	}
	return nil
}

// CheckCaughtUp returns an error unless a node with status s votes in the epoch of the active, and
// has applied all that was committed when the active's status was taken.
func CheckCaughtUp(s, active admin.NodeStatus) error {
	if s.Epoch == active.Epoch && s.Voter && min(s.Durable.LSN, s.Applied.LSN) >= active.Committed {
		return nil
	}
	return fmt.Errorf("node %s: %s, epoch %d voter %t durable %d applied %d link %q alarms %v, want epoch %d lsn %d",
		s.Node, s.Role, s.Epoch, s.Voter, s.Durable.LSN, s.Applied.LSN, s.Link, s.Alarms, active.Epoch, active.Committed)
}

// CheckHealth is like [Node.CheckPeers], and also requires an active. Unless that is the only
// member, a standby must be able to take over.
func (n *Node) CheckHealth(ctx context.Context) (admin.ClusterStatus, error) {
	status, err := n.CheckPeers(ctx)
	switch {
	case err != nil:
	case status.Active == "":
		err = fmt.Errorf("no member is active: %v", status.Alarms)
	case len(status.Nodes) > 1 && (status.TakeOver == nil || len(status.TakeOver.Successors) == 0):
		err = fmt.Errorf("no standby could take over: %v", status.Alarms)
	}
	return status, err
}

// WaitHealthy waits until every group of an initialized cluster serves its slots, reaches its
// members and could fail over. All nodes must be running.
func (c *Cluster) WaitHealthy(ctx context.Context) error {
	return UntilSlowly(ctx, RecoveryLimit, func() error {
		for _, n := range c.Nodes {
			if err := n.Process().Check(); err != nil {
				return n.describe("health", err)
			}
			if err := n.checkPlacement(ctx); err != nil {
				return err
			}
		}
		for _, g := range c.Groups {
			if _, err := c.Contact(g).CheckHealth(ctx); err != nil {
				return fmt.Errorf("group %s: %w", g.Name, err)
			}
		}
		return nil
	})
}

var awaitedRange = regexp.MustCompile("salvage give-up [^/]+/([^`]+)")

// GiveUpSalvages lets the node's group accept writes after a rollback, without those that it has
// undone.
func (n *Node) GiveUpSalvages(ctx context.Context) error {
	status, err := n.Admin().Status(ctx, false)
	for _, row := range status.Nodes {
		for why := row.AwaitedSalvage; why != "" && err == nil; {
			var result admin.SalvageResult
			req := admin.SalvageRequest{Name: awaitedRange.FindStringSubmatch(why)[1], GiveUp: true}
			result, err = admin.Salvage.Call(ctx, n.Admin(), req, nil)
			why = result.WritesRefused
		}
	}
	return err
}

// Contact returns a data node whose admin requests address g. It prefers a running one.
func (c *Cluster) Contact(g Group) *Node {
	candidates := slices.Concat(c.Running(), c.Nodes)
	n := candidates[slices.IndexFunc(candidates, func(n *Node) bool { return !n.Witness })]
	if len(c.Groups) == 1 { // a node with one group has no routes below /groups/
		return n
	}
	return n.ForGroup(g.Name)
}

func (n *Node) placement(ctx context.Context) (admin.Placement, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	return n.instance.admin.Placement(ctx)
}

// checkPlacement returns nil if this node sees all shards serving and all data nodes online.
func (n *Node) checkPlacement(ctx context.Context) error {
	if len(n.cluster.Groups) == 1 || n.Witness {
		return nil
	}
	p, err := n.placement(ctx)
	if err != nil {
		return err
	}
	for _, g := range p.Groups {
		if !g.Open || g.State != admin.SlotsServing {
			return fmt.Errorf("node %s reports a group that does not serve: %+v", n.Name, g)
		}
	}
	for _, other := range n.cluster.Nodes {
		if seen, _ := p.FindNode(other.Name); !seen.Online && !other.Witness {
			return fmt.Errorf("node %s does not reach %s: %s", n.Name, other.Name, seen.Error)
		}
	}
	return nil
}
