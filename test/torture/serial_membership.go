package torture

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
)

// takeoverTime is long enough for a standby to replace a paused active.
const takeoverTime = 1800 * time.Millisecond

func (r *serialRound) addMember() error {
	m := r.takeSpare(dataNames)
	if err := r.startJoining(r.dataNodes()); err != nil {
		return err
	}
	return r.changeMembership(r.delayedFault, "add", m.Name, "--addr", m.Addr)
}

func (r *serialRound) removeMember() error {
	r.leaving = pickOne(r.rnd, r.dataNodes())
	return r.changeMembership(r.delayedFault, "remove", r.leaving.Name)
}

func (r *serialRound) replaceMember() error {
	r.leaving = pickOne(r.rnd, r.members)
	names := dataNames
	if r.leaving.Witness {
		names = witnessNames
	}
	m := r.takeSpare(names)
	if err := r.startJoining(r.dataNodes()); err != nil {
		return err
	}
	return r.changeMembership(r.delayedFault, "replace", r.leaving.Name, m.Name, "--addr", m.Addr)
}

// addAtDeposedActive adds a node at an active that is deposed before any peer learns of the change.
// The new node's join request reaches the old active just as that adopts its successor's
// membership, which lacks the new node (R20).
func (r *serialRound) addAtDeposedActive() error {
	old, m := r.actives[serialGroups[0]], r.takeSpare(dataNames)
	for _, group := range serialGroups[1:] {
		// Each group at this node is one more chance for the race. None is required.
		_ = r.replctl(old, "switchover", old.Name, "--group", group)
	}
	if err := r.awaitClients(); err != nil {
		return err
	}
	for _, peer := range r.members {
		r.network.Block(old.Name, peer.Name)
		r.network.Block(peer.Name, old.Name)
	}
	r.beginAdd(old, m)
	if err := r.suspendNode(old, takeoverTime); err != nil {
		return err
	}
	r.network.DelayJoins(old.Name)
	if err := r.startJoining(append([]*member{old}, r.dataNodes(old)...)); err != nil {
		return err
	}
	err := r.until(recoveryLimit, "join requests of node "+m.Name, func() error {
		if r.network.DelayedJoins() < len(serialGroups) {
			return errors.New("not every group has sent one")
		}
		return nil
	})
	r.network.Heal()
	if err != nil {
		return err
	}
	r.pause(takeoverTime) // the old active must adopt the membership before the node is added again
	return r.changeMembership(func() error { return nil }, "add", m.Name, "--addr", m.Addr)
}

// beginAdd starts to add m to all groups, and cancels each request at its first progress report.
func (r *serialRound) beginAdd(at, m *member) {
	var requests sync.WaitGroup
	for _, group := range serialGroups {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(r.ctx, time.Second)
			defer cancel()
			request := admin.AddNodeRequest{Node: m.Name, Addrs: []string{m.Addr}, AllGroups: true}
			_, err := admin.AddNode.Call(ctx, at.Admin().ForGroup(group), request, func(admin.Event) { cancel() })
			r.log.Info("add interrupted", "group", group, "error", err)
		})
	}
	requests.Wait()
}

// takeSpare makes the first spare with one of the names the joining node.
func (r *serialRound) takeSpare(names []string) *member {
	i := slices.IndexFunc(r.spares, func(m *member) bool { return slices.Contains(names, m.Name) })
	r.joining = r.spares[i]
	r.spares = slices.Delete(r.spares, i, i+1)
	return r.joining
}

// startJoining starts the joining node with an empty data directory. Clients use its sockets at
// once, so the history includes anything that it serves before it is a member.
func (r *serialRound) startJoining(contacts []*member) error {
	m := r.joining
	join := harness.Join(nodesOf(contacts)...)
	if err := errors.Join(os.RemoveAll(m.Dir), m.writeConfig(join)); err != nil {
		return err
	}
	if !m.Witness {
		for group, l := range r.workloads {
			l.Start(r.ctx, m.route(group))
		}
	}
	return r.startNode(m)
}

func (r *serialRound) delayedFault() error {
	r.pause(r.randomDuration(2 * time.Second))
	return r.randomFault()
}

// changeMembership injects a fault while it repeats `replctl node ARGS` until that succeeds, as the
// manual tells an operator to do.
func (r *serialRound) changeMembership(fault func() error, args ...string) error {
	r.countFault("membership change", "command", args)
	leaving := r.leaving
	at := pickOne(r.rnd, r.dataNodes(leaving))
	done := make(chan error, 1)
	go func() {
		done <- r.retry("membership change", func() error {
			if leaving != nil && !leaving.Witness {
				// This fails for groups that the node has left. The next command decides.
				_ = r.replctl(at, "switchover", "--all", "--off", leaving.Name)
			}
			return r.replctl(at, append([]string{"node"}, args...)...)
		})
	}()
	faultErr := fault()
	if err := errors.Join(faultErr, <-done); err != nil {
		return err
	}
	r.members = slices.DeleteFunc(r.running(), func(m *member) bool { return m == leaving })
	r.joining, r.leaving = nil, nil
	if leaving != nil {
		leaving.Process().Kill() // unless it has exited
		r.network.Detach(leaving.Name)
		r.spares = append(r.spares, leaving)
	}
	return nil
}
