//go:build integration

package crash

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
	"repld/test/support/memnet"
	"repld/test/support/respclient"
	"repld/wal"
)

// pair is two nodes whose disks share one operation counter.
type pair struct {
	net   *memnet.Network
	model *model
	disks map[string]*faultfs.Disk // the recorded disks
	hosts map[string]*host
	marks []phaseMark

	override string // operator override that recovery needed, "" for none
}

// phaseMark names the workload phase that starts at an operation.
type phaseMark struct {
	at   int
	what string
}

var both = []string{"a", "b"}

// newPair makes two hosts on these disks.
func newPair(m *model, disks map[string]*faultfs.Disk) *pair {
	p := &pair{net: memnet.NewNetwork(memnet.Options{}), model: m, disks: disks, hosts: map[string]*host{}}
	for i, name := range both {
		p.hosts[name] = &host{name: name, fs: disks[name], peers: []string{both[1-i]}, k: 1, net: p.net}
	}
	return p
}

// partition breaks the connections between the hosts and prevents new ones, or allows them again.
func (p *pair) partition(on bool) {
	p.net.Cut("a", "b", on)
	p.net.Cut("b", "a", on)
	if on {
		p.net.Reset("a", "b")
	}
}

// mark records the start of a phase and the epochs promised so far.
func (p *pair) mark(what string) {
	for name, h := range p.hosts {
		if h.cancel != nil {
			p.model.epoch(name, h.status().Epoch)
		}
	}
	p.marks = append(p.marks, phaseMark{p.disks["a"].Clock().Now(), what})
}

func (p *pair) at(n int) (what string) {
	for _, m := range p.marks {
		if m.at <= n {
			what = m.what
		}
	}
	return what
}

// waitSettled waits until the other node follows the active and has its log.
func (p *pair) waitSettled(active string) error {
	return until(func() error {
		a := p.hosts[active].status()
		if a.Role != admin.RoleActive {
			return fmt.Errorf("%s is %s, epoch %d held by %s, alarms %v", active, a.Role, a.Epoch, a.Holder, a.Alarms)
		}
		for name, h := range p.hosts {
			if s := h.status(); name != active && (s.Epoch != a.Epoch || !s.Voter || s.Durable != a.Durable || s.Applied != a.Applied || s.Source != active) {
				return fmt.Errorf("%s does not follow: epoch %d of %d, voter %t, durable %s of %s, applied %s, source %s, link %s, alarms %v", name, s.Epoch, a.Epoch, s.Voter,
					s.Durable, a.Durable, s.Applied, s.Source, s.Link, s.Alarms)
			}
		}
		return nil
	})
}

// retry repeats an operation that may be refused transiently.
func (p *pair) retry(what string, do func() error) error {
	if err := until(do); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// runWorkload runs the scripted workload on both nodes. Node a goes through every case.
func (p *pair) runWorkload() error {
	none := 0
	a, b := p.hosts["a"], p.hosts["b"]
	var worker *waiter
	steps := []struct {
		what string
		do   func() error
	}{
		{"first boot", func() error { return errors.Join(a.start(), b.start()) }},
		{"first promotion", func() error {
			return p.retry("promote a", func() error { return a.promote(admin.PromoteRequest{}) })
		}},
		{"settling", func() error { return p.waitSettled("a") }},
		{"replicated writes", func() error { return p.write(a, 12) }},
		{"writes alone, never acked", func() (err error) {
			if worker, err = wait(a); err != nil {
				return err
			}
			p.partition(true)
			return p.sendUnacked(a, 3)
		}},
		{"the other one promoted", func() error {
			return b.promote(admin.PromoteRequest{AllowDataLoss: true, Sync: &none})
		}},
		{"writes of the new epoch", func() error { return p.write(b, 6) }},
		{"being fenced, divergence cut (R9, R15)", func() error {
			p.partition(false)
			if err := p.waitSettled("b"); err != nil {
				return err
			}
			if err := worker.checkClosed(); err != nil {
				return err
			}
			if x, err := divergedCoverage(a.fs); err != nil || !x.Served || !x.Unpacked {
				return fmt.Errorf("set aside are no job that a worker got, or no collection that became rows: %+v, %w", x, err)
			}
			return nil
		}},
		{"switchover", func() error {
			return p.retry("switchover to a", func() error { return b.post(admin.Switchover.Path, admin.SwitchoverRequest{To: "a"}) })
		}},
		{"settling again", func() error { return p.waitSettled("a") }},
		{"replicated writes again", func() error {
			return errors.Join(p.write(a, 8), p.retry("a job", func() error { return enqueue(a, p.model) }))
		}},
		{"clean stop", a.stop},
		{"the other one promoted again", func() error {
			return b.promote(admin.PromoteRequest{AllowDataLoss: true, Sync: &none})
		}},
		{"log trimmed beyond the absent one", func() error {
			end := b.status().Durable
			return p.retry("trim", func() error {
				if err := p.write(b, 6); err != nil {
					return err
				}
				if at := b.status().Start; at.LSN <= end.LSN {
					return fmt.Errorf("log begins at %s", at)
				}
				return nil
			})
		}},
		{"seeding by snapshot, install (R15)", func() error {
			if err := a.start(); err != nil {
				return err
			}
			return p.waitSettled("b")
		}},
		{"follows again", func() error { return errors.Join(p.write(b, 4), p.waitSettled("b")) }},
		{"promotion of the seeded one", func() error {
			return p.retry("switchover to a", func() error { return b.post(admin.Switchover.Path, admin.SwitchoverRequest{To: "a"}) })
		}},
		{"last writes", func() error { return errors.Join(p.waitSettled("a"), p.write(a, 4)) }},
		{"last stop", func() error { return errors.Join(a.stop(), b.stop()) }},
	}
	for _, s := range steps {
		p.mark(s.what)
		if err := s.do(); err != nil {
			return fmt.Errorf("%s: %w", s.what, err)
		}
	}
	p.mark("all stopped")
	return nil
}

// write has h ack n writes. A client may be disconnected some time after a role change. It then
// reconnects and sends a new value; the outcome of its previous write is unknown.
func (p *pair) write(h *host, n int) error {
	for i := range n {
		err := p.retry("write to "+h.name, func() error {
			err := put(h, p.model, keyName((len(p.model.sent[keyName(0)])*5+i*7)%keys))
			if err != nil {
				err = errors.Join(err, h.reconnect())
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendUnacked sends writes that no standby can ack, without waiting for replies, and then replaces
// the client.
func (p *pair) sendUnacked(h *host, n int) error {
	end := h.status().End
	b := strings.Builder{}
	b.WriteString(respclient.Encode("RPUSH", jobs, strconv.Itoa(p.model.next(jobs))))
	for i := range n {
		key := keyName(i)
		b.WriteString(respclient.Encode(command(key, p.model.next(key))...))
	}
	for range period { // the collection outgrows its packed encoding
		b.WriteString(respclient.Encode(command(keyName(keys-4), p.model.next(keyName(keys-4)))...))
	}
	n += 1 + period + 1 // and the job is taken
	if err := h.client.Send(b.String()); err != nil {
		return err
	}
	err := until(func() error {
		if s := h.status(); s.Durable.LSN < end.LSN+wal.LSN(n) {
			return fmt.Errorf("log ends at %s", s.Durable)
		}
		return nil
	})
	return errors.Join(err, h.reconnect())
}

// tallies counts crashes by workload phase and by the operator override needed afterwards.
type tallies struct {
	mu  sync.Mutex
	all map[string]int
}

func (x *tallies) add(what, way string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all == nil {
		x.all = map[string]int{}
	}
	if way != "" {
		what += ": a person says " + way
	}
	x.all[what]++
}

// TestPair cuts the power to both nodes at each operation of their workload (R1, R3, R5, R8, R9,
// R11, R15).
// Faults: P1, P2, D2, D21, D22, H9 (power cuts of two nodes)
func TestPair(t *testing.T) {
	clock := &faultfs.Clock{}
	p := newPair(newModel(clock.Now), map[string]*faultfs.Disk{"a": faultfs.NewDiskOn(clock), "b": faultfs.NewDiskOn(clock)})
	if err := p.runWorkload(); err != nil {
		t.Fatal(err)
	}
	needed := tallies{}
	a, b := p.disks["a"], p.disks["b"]
	for _, m := range p.marks {
		t.Logf("from operation %5d: %s", m.at, m.what)
	}
	run(t, cases(a, clock.Now()), budget(t, 16), func(c crashCase) error {
		other := c.policy
		if c.secondCrashSeed != 0 {
			other = faultfs.Random(c.secondCrashSeed).InOrder(isPebbleDir)
		}
		images := func() map[string]*faultfs.Disk {
			clock := &faultfs.Clock{}
			return map[string]*faultfs.Disk{"a": a.CrashOn(clock, c.at, c.policy), "b": b.CrashOn(clock, c.at, other)}
		}
		all := images()
		first := both[c.at%2]
		what := p.at(c.at)
		way, err := p.checkRecovery(c.at, first, all)
		needed.add(what, way)
		if err != nil {
			return fmt.Errorf("while %s, %s promoted first: %w%s", what, first, err, saveImage(images()["a"]))
		}
		if c.secondCrashSeed == 0 {
			return nil
		}
		again, now := map[string]*faultfs.Disk{}, &faultfs.Clock{}
		second := int(c.secondCrashSeed % uint64(all["a"].Clock().Now()+1))
		for name, d := range all {
			again[name] = d.CrashOn(now, second, faultfs.Random(c.secondCrashSeed).InOrder(isPebbleDir))
		}
		way, err = p.checkRecovery(c.at, both[c.secondCrashSeed%4/2], again)
		needed.add("recovery after "+what, way)
		if err != nil {
			return fmt.Errorf("while %s, second crash, at %d of the recovery: %w", what, second, err)
		}
		return nil
	})
	for _, what := range slices.Sorted(maps.Keys(needed.all)) {
		t.Logf("%4d crashes: %s", needed.all[what], what)
	}
}
