package election

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/group/alarms"
	"repld/replicate"
)

// Members keeps this node's record of who votes and on which terms its active serves (failover.Members; R16). Data nodes and witnesses have one.
type Members struct {
	fs          vfs.FS
	dir         string // of the group
	node        string
	incarnation string
	run         string // tells this life of the process from any other one
	logger      *slog.Logger
	fail        func(error)     // the record cannot be written: this node must not promise anything more (R10)
	configured  failover.Roster // see Mistrust; nil on a witness

	record  atomic.Pointer[failover.Members] // on disk; replaced, never changed in place
	write   sync.Mutex
	changed atomic.Pointer[chan struct{}]
}

// OpenMembers reads the record that lies in dir; node and incarnation are this node's own.
func OpenMembers(files vfs.FS, dir, node, incarnation string, logger *slog.Logger, fail func(error)) (*Members, error) {
	m := &Members{fs: files, dir: dir, node: node, incarnation: incarnation, run: rand.Text(), logger: logger, fail: fail}
	record, err := failover.ReadMembers(m.fs, m.dir)
	if err != nil {
		return nil, fmt.Errorf("membership record: %w", err)
	}
	m.record.Store(record)
	m.changed.Store(new(make(chan struct{})))
	if record.IsOut(node) {
		return nil, m.errRemoved()
	}
	return m, nil
}

// ErrRemoved says that this node was removed from its cluster.
var ErrRemoved = errors.New("this node was removed from the cluster")

func (m *Members) errRemoved() error {
	return fmt.Errorf("%w: it no longer serves clients, and its data is left in place. To reuse the machine, start a node with a new name and an empty data directory", ErrRemoved)
}

// Dismiss notes that another node says that this one was removed, and stops it.
func (m *Members) Dismiss() {
	_ = m.Change(func(now *failover.Members) *failover.Members { return now.Without(m.node) }) // told to fail
}

func (m *Members) Get() *failover.Members { return m.record.Load() }

// Changed is closed when the record is replaced after the call.
func (m *Members) Changed() <-chan struct{} { return *m.changed.Load() }

// Change replaces the record by what next makes of it: durable on return. next returns its argument if there is nothing to change.
func (m *Members) Change(next func(*failover.Members) *failover.Members) error {
	m.write.Lock()
	defer m.write.Unlock()
	was := m.Get()
	now := next(was)
	if now == was {
		return nil
	}
	if err := failover.WriteMembers(m.fs, m.dir, now); err != nil {
		err = fmt.Errorf("membership record: %w", err)
		m.fail(err)
		return err
	}
	m.record.Store(now)
	close(*m.changed.Swap(new(make(chan struct{}))))
	if now.IsOut(m.node) {
		m.fail(m.errRemoved())
	}
	if now.Newer(was) {
		m.logger.Info("voter configuration changed", "epoch", now.Epoch, "change", now.Change, "holder", now.Holder, "voters", now.Voters, "leased", now.Leased, "former", now.Former)
	}
	return nil
}

// Mistrust has this node, which holds data, believe no witness that another one does. configured are the nodes of its configuration. Call it before any peer is heard.
func (m *Members) Mistrust(configured failover.Roster) { m.configured = configured }

// merge returns now with what a peer tells.
func (m *Members) merge(now *failover.Members, peer string, told *failover.Members) *failover.Members {
	if m.configured == nil {
		return now.Merge(told)
	}
	return now.Hear(told, peer, m.node, m.configured)
}

// Vouch notes a person's word that a node holds data.
func (m *Members) Vouch(node string) error {
	return m.Change(func(now *failover.Members) *failover.Members { return now.Vouch(node) })
}

// Hear takes over what a peer knows, before the peer is answered. A new incarnation takes the name from the former one when its log counts: until then that one may come back, as one does that was started
// once without its disk.
func (m *Members) Hear(b failover.Beat) {
	was := m.Get()
	known := was.Incarnations[b.Node]
	binds := b.Inc != "" && (b.Voter || b.Role == failover.RoleWitness) && b.Inc != known.Present && !slices.Contains(known.Replaced, b.Inc)
	if m.merge(was, b.Node, b.Members) == was && !binds {
		return
	}
	_ = m.Change(func(now *failover.Members) *failover.Members { // told to fail
		if now = m.merge(now, b.Node, b.Members); binds {
			now = bind(now, b.Node, b.Inc)
		}
		return now
	})
}

// bind gives a name to an incarnation, unless that had it before.
func bind(now *failover.Members, node, incarnation string) *failover.Members {
	l := now.Incarnations[node]
	if l.Present == incarnation || slices.Contains(l.Replaced, incarnation) {
		return now
	}
	return now.Merge(&failover.Members{Incarnations: map[string]failover.Lineage{node: l.Next(incarnation)}})
}

// Bind notes who has the name of a node that is to be removed: the one that was heard last, though its log never counted. So it can be told for good.
func (m *Members) Bind(node, incarnation string) error {
	return m.Change(func(now *failover.Members) *failover.Members { return bind(now, node, incarnation) })
}

// Learn takes over what those who granted an epoch know, before it begins: they may have heard of a node that left when this one had not.
func (m *Members) Learn(answers []failover.Answer) {
	for _, a := range answers {
		_ = m.Change(func(now *failover.Members) *failover.Members { return m.merge(now, a.Node, a.Members) }) // told to fail
	}
}

// admit says why an incarnation of a peer is not to be let in (replicate.MeshOptions.Admit).
func (m *Members) admit(node, incarnation string) error {
	if r := m.Get(); r.IsOut(node) {
		code := replicate.RefuseIncarnation
		if l := r.Incarnations[node]; l.Present == incarnation || slices.Contains(l.Replaced, incarnation) {
			code = replicate.RefuseRemoved // whatever the name stands for later: not for this disk
		}
		return &replicate.HandshakeError{Code: code, Message: fmt.Sprintf("node %s was removed from the cluster", node)}
	}
	if l := m.Get().Incarnations[node]; slices.Contains(l.Replaced, incarnation) {
		return fmt.Errorf("the data directory of node %s (incarnation %s) was replaced by incarnation %s and is no longer valid; empty the data directory to reseed the node", node, incarnation, l.Present)
	}
	return nil
}

// clusterID is replicate.MeshOptions.ClusterID: nothing is refused for an id that not every node has heard of yet.
func (m *Members) clusterID() string {
	if c := m.Get().Cluster; c.Final {
		return c.ID
	}
	return ""
}

// Identify puts what the record knows of nodes into the handshake with each peer.
func (m *Members) Identify(o *replicate.MeshOptions) {
	o.Run, o.Admit, o.ClusterID = m.run, m.admit, m.clusterID
}

// mayVote reports whether this node's word may make a majority: its disk is not so new that too few others know it. Where nobody elects, it is asked for its copy only.
func (m *Members) mayVote(automatic bool) bool {
	return !automatic || m.Get().Incarnations[m.node].MayVote(m.incarnation)
}

// counted notes that enough of the other voters know this node's incarnation, by their newest heartbeats: a majority without it, or all of them where there are fewer.
func (m *Members) counted(peers func() []string, told func(yield func(failover.Beat))) {
	own := m.Get().Incarnations[m.node]
	if own.Present != m.incarnation || own.MayVote(m.incarnation) {
		return
	}
	others, know := len(peers()), 0
	told(func(b failover.Beat) {
		if b.Members == nil || b.Members.Incarnations[m.node].Present == m.incarnation {
			know++ // an older program believes whoever comes
		}
	})
	if know < min(others, (others+1)/2+1) {
		return
	}
	_ = m.Change(func(now *failover.Members) *failover.Members { // told to fail
		l := now.Incarnations[m.node]
		if l.Present != m.incarnation || l.Votes {
			return now
		}
		l.Votes = true
		return now.Merge(&failover.Members{Incarnations: map[string]failover.Lineage{m.node: l}})
	})
}

// strangersEvery is how often the refusals of peers are looked at, and refusalLasts how long one counts: who is refused asks again every two seconds.
const (
	strangersEvery = time.Second
	refusalLasts   = 15 * time.Second
)

// knowsMembers is the version of the protocol between nodes whose programs know the record. An older one would count the votes of nodes that have left.
const knowsMembers = 3

// alarmStranger begins the names of alarms about nodes that are not who they say, as this node or its peer sees it.
const alarmStranger = "stranger "

// Strangers raises an alarm while this node and a peer refuse each other for who they are, and ends sessions with incarnations that were let in before another node told that they were replaced.
// doubt is called when this node is refused as the copy of another one, look each time.
func (m *Members) Strangers(ctx context.Context, mesh *replicate.Mesh, alarms *alarms.Board, bell *doze.Bell, doubt, look func()) error {
	var before []string // hearsay at the last look: a witness may be a heartbeat ahead of the active
	for {
		hearsay := m.Get().Hearsay
		for _, p := range mesh.Peers() {
			if m.Get().Told() != nil {
				mesh.Require(p.Name, knowsMembers)
			}
			r, name := p.Refusal, alarmStranger+p.Name
			switch now := m.Get(); {
			case now.IsOut(p.Name):
				if p.Connected {
					mesh.Drop(p.Name, errors.New("it was removed from the cluster"))
				}
				alarms.Clear(name)
				continue
			case p.Connected && slices.Contains(now.Incarnations[p.Name].Replaced, p.Incarnation):
				mesh.Drop(p.Name, errors.New("its disk was replaced by another one"))
			}
			if r.Remote && r.Code == replicate.RefuseRemoved {
				m.Dismiss()
				return nil
			}
			identity := r.Code == replicate.RefuseTwin || r.Code == replicate.RefuseIncarnation || r.Code == replicate.RefuseCluster
			switch {
			case slices.Contains(hearsay, p.Name) && slices.Contains(before, p.Name):
				alarms.Raise(name, fmt.Sprintf("only a witness reports node %[1]s as a data node, so this node exchanges no data with it. If you added it as a data node, confirm that on this node with replctl node add %[1]s; "+
					"otherwise, a witness's key is compromised (docs/operating/security.md)", p.Name))
				continue
			case !identity || time.Since(r.At) > refusalLasts:
				alarms.Clear(name)
				continue
			case r.Remote:
				alarms.Raise(name, fmt.Sprintf("node %s refuses this node: %s", p.Name, r.Message))
			default:
				alarms.Raise(name, fmt.Sprintf("a node was refused: %s", r.Message))
			}
			if r.Remote && r.Code == replicate.RefuseTwin {
				doubt()
			}
		}
		before = hearsay
		look()
		rest, woken := strangersEvery, (<-chan struct{})(nil)
		if bell.Dozing() {
			rest, woken = refusalLasts/2, bell.Woken()
		}
		select {
		case <-time.After(rest): // no ticker: after a slow look the next would come at once
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}
