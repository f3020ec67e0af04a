//go:build integration

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
	"repld/test/support/respclient"
)

// solo is a recorded workload on a single node.
type solo struct {
	*testing.T
	disk  *faultfs.Disk
	model *model
	host  *host
}

func (s *solo) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// write writes n times, one after the other, and notes what was acked.
func (s *solo) write(n, from int) {
	s.Helper()
	for i := range n {
		s.must(put(s.host, s.model, keyName((from+i*7)%keys)))
	}
	s.must(enqueue(s.host, s.model))
	s.must(enqueue(s.host, s.model))
	_, err := takeJob(s.host.client)
	s.must(err)
}

// put writes the next version of a key and notes the ack.
func put(h *host, m *model, key string) error {
	v := m.next(key)
	if _, err := h.client.Do(command(key, v)...); err != nil {
		return err
	}
	m.ack(key, v)
	return nil
}

// enqueue adds a job and records the ack.
func enqueue(h *host, m *model) error {
	v := m.next(jobs)
	if _, err := h.client.Do("RPUSH", jobs, strconv.Itoa(v)); err != nil {
		return err
	}
	m.ack(jobs, v)
	return nil
}

// writePipelined writes several keys in one pipeline, so that they share frames.
func (s *solo) writePipelined(from, n int) {
	s.Helper()
	var b strings.Builder
	versions := make([]int, n)
	for i := range n {
		key := keyName((from + i) % keys)
		versions[i] = s.model.next(key)
		b.WriteString(respclient.Encode(command(key, versions[i])...))
	}
	s.must(s.host.client.Send(b.String()))
	for i := range n {
		_, err := s.host.client.Result()
		s.must(err)
		s.model.ack(keyName((from+i)%keys), versions[i])
	}
}

func (s *solo) start() {
	s.Helper()
	s.must(s.host.start())
	s.must(s.host.waitActive())
	s.model.epoch("a", s.host.status().Epoch)
}

// newSolo returns a solo whose node has not been started.
func newSolo(t *testing.T) *solo {
	disk := faultfs.NewDisk()
	return &solo{T: t, disk: disk, model: newModel(disk.Clock().Now), host: &host{name: "a", fs: disk}}
}

func record(t *testing.T) *solo {
	s := newSolo(t)
	s.runWorkload()
	return s
}

// runWorkload covers first boot, writes, rotation, flush, trim, clean stop, restart, demotion,
// promotion and another clean stop.
func (s *solo) runWorkload() {
	s.start()
	s.write(20, 0)
	s.must(until(func() error {
		s.writePipelined(3, 16)
		if what := missingCoverage(s.disk.Trace()); what != "" {
			return fmt.Errorf("no %s", what)
		}
		if len(readCoverage(s.disk).Swept) == 0 {
			return errors.New("no sweep")
		}
		return nil
	}))
	s.must(s.host.stop())
	s.start()
	s.write(6, 3)
	s.must(s.host.post(admin.Demote.Path, admin.DemoteRequest{Reason: "test"}))
	s.must(s.host.promote(admin.PromoteRequest{Reason: "test"}))
	s.must(s.host.waitActive())
	s.model.epoch("a", s.host.status().Epoch)
	s.write(6, 5)
	s.must(s.host.stop())
}

// missingCoverage names an operation that the workload must still trigger before its first stop.
func missingCoverage(ops []faultfs.Op) string {
	for what, match := range map[string]func(faultfs.Op) bool{
		"rotation": func(o faultfs.Op) bool { return strings.HasSuffix(o.To, "3.seg") },
		"trim":     func(o faultfs.Op) bool { return strings.HasSuffix(o.To, ".spare") },
		"reuse":    func(o faultfs.Op) bool { return strings.HasSuffix(o.Path, ".spare") && o.Kind == faultfs.OpRename },
		"flush":    func(o faultfs.Op) bool { return strings.HasSuffix(o.Path, ".sst") && o.Kind == faultfs.OpCreate },
		"deletion": func(o faultfs.Op) bool { return strings.HasSuffix(o.Path, ".sst") && o.Kind == faultfs.OpRemove },
		"token":    func(o faultfs.Op) bool { return strings.HasSuffix(o.To, ".token") },
	} {
		if !slices.ContainsFunc(ops, match) {
			return what
		}
	}
	return ""
}

// checkRecovery starts a node on the image of a crash at operation n and checks everything promised
// by then. The node must reacquire the token automatically, without allowing data loss.
func (s *solo) checkRecovery(n int, disk *faultfs.Disk) error { return s.checkRecoveryOn(n, disk) }

func (s *solo) checkRecoveryOn(n int, fs vfs.FS) error {
	h := &host{name: "a", fs: fs}
	if err := h.open(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	if got, want := h.status().Epoch, s.model.promised("a", n); got < want {
		return errors.Join(&wrongDataError{fmt.Errorf("epoch %d, %d was promised (R3)", got, want)}, h.node.Close())
	}
	if err := h.run(); err != nil {
		return errors.Join(err, h.stop())
	}
	err := func() error {
		if err := h.waitActive(); err != nil {
			return err
		}
		found, err := h.readAll()
		if err != nil {
			return err
		}
		if err := s.model.check(n, found); err != nil {
			return &wrongDataError{err}
		}
		return nil
	}()
	// The node reports why it stopped; the client saw only a disconnect.
	return errors.Join(err, h.stop())
}

// wrongDataError means that the node kept running with incorrect data.
type wrongDataError struct{ error }

// TestSolo cuts the power at each operation of a single node's workload (R1, R3, R8, R11).
// Faults: P1, P2, D1, D2, D21, D22 (power cuts of a whole node)
func TestSolo(t *testing.T) {
	s := record(t)
	ops := s.disk.Trace()
	t.Logf("%d operations, %d bytes on disk", len(ops), s.disk.Used())
	var unswept atomic.Int64
	run(t, cases(s.disk, s.disk.Clock().Now()), budget(t, 10), func(c crashCase) error {
		image := s.disk.Crash(c.at, c.policy)
		if len(readCoverage(image).unswept) > 0 {
			unswept.Add(1)
		}
		if err := s.checkRecovery(c.at, image); err != nil {
			return fmt.Errorf("%w%s", err, saveImage(s.disk.Crash(c.at, c.policy)))
		}
		if c.at%4 == 0 { // counts must match the rows, and no row may be orphaned
			if err := verify(image); err != nil {
				return fmt.Errorf("replctl verify: %w%s", err, saveImage(s.disk.Crash(c.at, c.policy)))
			}
		}
		if c.secondCrashSeed == 0 {
			return nil
		}
		// The power fails again while the node recovers, or soon after (P2).
		second := int(c.secondCrashSeed % uint64(image.Clock().Now()+1))
		if err := s.checkRecovery(c.at, image.Crash(second, faultfs.Random(c.secondCrashSeed).InOrder(isPebbleDir))); err != nil {
			return fmt.Errorf("second crash, at %d of the recovery: %w%s", second, err, saveImage(image.Crash(second, faultfs.Random(c.secondCrashSeed).InOrder(isPebbleDir))))
		}
		return nil
	})
	if t.Logf("%d times rows were there that no key held any more", unswept.Load()); unswept.Load() == 0 {
		t.Error("no power cut came between the end of a collection and that of its rows")
	}
}
