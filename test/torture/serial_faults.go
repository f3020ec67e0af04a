package torture

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

const (
	// replyLossTime lets requests reach the active, and is below heartbeat.suspect.
	replyLossTime = 300 * time.Millisecond
	// replyExpiryTime exceeds the time for which an active saves replies to forwarded commands.
	replyExpiryTime = 85 * time.Second
	maxQuietSpell   = 10 * time.Second
	// watcherCount exceeds the 128 links to which earlier releases limit a standby.
	watcherCount = 140
)

func pickOne[T any](rnd *rand.Rand, items []T) T { return items[rnd.IntN(len(items))] }

// victim returns a random node, and prefers actives.
func (r *serialRound) victim() *member {
	if r.rnd.IntN(3) == 0 {
		return pickOne(r.rnd, r.running())
	}
	return r.actives[pickOne(r.rnd, serialGroups)]
}

// forwardingPair returns a random group, its active and one of its standbys.
func (r *serialRound) forwardingPair() (group string, active, standby *member) {
	group = pickOne(r.rnd, serialGroups)
	active = r.actives[group]
	return group, active, pickOne(r.rnd, r.dataNodes(active))
}

// faultTime returns a duration that may or may not cause a failover, or shrink the sync set.
func (r *serialRound) faultTime() time.Duration {
	return 200*time.Millisecond + r.randomDuration(2500*time.Millisecond)
}

// countFault counts and logs a fault other than a kill.
func (r *serialRound) countFault(name string, attrs ...any) {
	r.row.Faults++
	r.log.Info(name, attrs...)
}

func (r *serialRound) randomFault() error {
	return pickOne(r.rnd, []func() error{r.killNode, r.pauseNode, r.partitionOneWay})()
}

func (r *serialRound) killNode() error {
	m := r.victim()
	if err := r.crashNode(m); err != nil {
		return err
	}
	r.pause(r.faultTime())
	return r.startNode(m)
}

// crashNode kills a node. Only a node that is being removed may have exited before.
func (r *serialRound) crashNode(m *member) error {
	if !m.Alive() && m != r.leaving {
		return r.exitError(m.node)
	}
	r.log.Info("kill", "node", m.Name)
	r.kill(m.node)
	r.network.Detach(m.Name)
	return nil
}

func (r *serialRound) pauseNode() error { return r.suspendNode(r.victim(), r.faultTime()) }

func (r *serialRound) suspendNode(m *member, d time.Duration) error {
	r.countFault("pause", "node", m.Name, "duration", d)
	err := m.Process().Freeze()
	r.pause(d)
	err = errors.Join(err, m.Process().Resume())
	if m == r.leaving {
		return nil // it exits when its removal is complete
	}
	return err
}

// partitionOneWay blocks the traffic to or from a node, for one of its peers or all of them. The
// blocked bytes then arrive late, or never.
func (r *serialRound) partitionOneWay() error {
	m, inbound := r.victim(), r.rnd.IntN(2) == 0
	peers := slices.DeleteFunc(slices.Clone(r.running()), func(p *member) bool { return p == m })
	if r.rnd.IntN(3) == 0 {
		peers = []*member{pickOne(r.rnd, peers)}
	}
	r.countFault("one-way partition", "node", m.Name, "inbound", inbound, "peers", len(peers))
	for _, peer := range peers {
		if inbound {
			r.network.Block(peer.Name, m.Name)
		} else {
			r.network.Block(m.Name, peer.Name)
		}
	}
	r.pause(r.faultTime())
	for _, peer := range peers {
		if r.rnd.IntN(2) == 0 {
			r.network.Disconnect(m.Name, peer.Name)
		}
	}
	r.network.Heal()
	return nil
}

func (r *serialRound) switchOver() error {
	for _, group := range serialGroups {
		r.countFault("switchover", "group", group)
		err := r.retry("switchover of group "+group, func() error {
			return r.replctl(r.actives[group], "switchover", "--group", group)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withLostReplies lets an active execute a standby's requests while the replies are blocked, calls
// during, and then discards the replies.
func (r *serialRound) withLostReplies(during func(active, standby *member) error) error {
	group, active, standby := r.forwardingPair()
	send := r.workloads[group].PrepareProbe(r.ctx, standby.route(group))
	r.countFault("lost replies", "group", group, "active", active.Name, "standby", standby.Name)
	r.network.Block(active.Name, standby.Name)
	send()
	r.pause(replyLossTime)
	err := during(active, standby)
	r.network.Disconnect(active.Name, standby.Name)
	r.network.Heal()
	return err
}

func (r *serialRound) loseReplies() error {
	return r.withLostReplies(func(_, _ *member) error { return nil })
}

// loseRepliesAndActive makes the standby ask the next active for the outcome of its requests.
func (r *serialRound) loseRepliesAndActive() error {
	var killed *member
	err := r.withLostReplies(func(active, _ *member) error {
		killed = active
		return r.crashNode(active)
	})
	if err != nil {
		return err
	}
	r.pause(r.faultTime())
	return r.startNode(killed)
}

// expireReplies makes the standby ask for an outcome after the saved replies have expired.
func (r *serialRound) expireReplies() error {
	return r.withLostReplies(func(_, standby *member) error {
		return r.suspendNode(standby, replyExpiryTime)
	})
}

// quietSpell suspends the clients until all groups doze. It then injects a fault, and resumes the
// clients at a random time after its start.
func (r *serialRound) quietSpell() error {
	r.setIdle(true)
	r.quietSpells++
	for end := time.Now().Add(maxQuietSpell); time.Now().Before(end) && r.ctx.Err() == nil; {
		r.pause(500 * time.Millisecond)
		if !slices.ContainsFunc(serialGroups, r.isAwake) {
			r.dozingSpells++
			break
		}
	}
	time.AfterFunc(r.faultTime(), func() { r.setIdle(false) })
	return r.randomFault()
}

func (r *serialRound) isAwake(group string) bool {
	status, err := r.groupStatus(group)
	return err != nil || !slices.ContainsFunc(status.Nodes, func(n admin.NodeStatus) bool {
		return n.Failover != nil && n.Failover.Lease == "dozing"
	})
}

// idleWatchers requires progress while many connections to a standby are idle after WATCH.
func (r *serialRound) idleWatchers() error {
	group, _, standby := r.forwardingPair()
	r.countFault("idle watchers", "group", group, "standby", standby.Name)
	deadline := time.Now().Add(10 * time.Second)
	for range watcherCount {
		conn, err := net.Dial("unix", standby.route(group).Socket)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if _, err := io.WriteString(conn, "WATCH watched\r\n"); err != nil {
			return err
		}
		_ = conn.SetReadDeadline(deadline)
		_, _ = conn.Read(make([]byte, 256)) // only the other clients have to be served
	}
	return r.awaitClients()
}
