package verify

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/alarms"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// newLogVerifier returns the Verifier of an active that has only a log with one record. heads
// supplies the peers' positions.
func newLogVerifier(t *testing.T, heads *sync.Map) *Verifier {
	t.Helper()
	disk, logger := vfs.NewMem(), slog.New(slog.DiscardHandler)
	log, _, err := wal.Open(wal.Options{FS: disk, Dir: "wal", Identity: wal.Identity{Cluster: "shop", Group: "default", Incarnation: [16]byte{1}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	})
	w, err := log.NewWriter(wal.WriterOptions{Epoch: 3})
	if err == nil {
		_, err = w.Append(wal.KindMark, []byte("m"))
		err = errors.Join(err, w.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	journal, err := events.Open(events.Options{FS: disk, Dir: "events", Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{
		Now:  time.Now,
		Node: "a", Others: func() []string { return []string{"b"} }, Store: &store.Store{Log: log}, Group: activeGroup{}, Alarms: alarms.New(journal), Events: journal, Logger: logger,
		Head: func(peer string) (wal.Position, bool) {
			said, _ := heads.Load(peer)
			at, heard := said.(wal.Position)
			return at, heard
		},
	})
}

// activeGroup is a group whose active is this node.
type activeGroup struct{ Group }

func (activeGroup) Active() bool              { return true }
func (activeGroup) RemoteEpochHolder() string { return "" }
func (activeGroup) AppendDigestMark(context.Context, string) (wal.LSN, error) {
	return 0, errors.ErrUnsupported
}
func (activeGroup) ReplaceState(context.Context, string, string) error { return errors.ErrUnsupported }

// Different hashes at the same LSN and epoch raise an alarm on the node that notices them. Equal
// hashes and suffixes from other epochs do not.
func TestChainHeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heads := new(sync.Map)
		v := newLogVerifier(t, heads)
		end := v.o.Store.Log.End()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- v.WatchPeerLogHashes(ctx) }()
		says := func(at wal.Position) string {
			heads.Store("b", at) // between two checks
			time.Sleep(headCheckInterval)
			synctest.Wait()
			return v.o.Alarms.Get(alarmChain + "b")
		}
		time.Sleep(headCheckInterval / 2)
		for _, harmless := range []wal.Position{end, {}, {Epoch: end.Epoch + 1, LSN: end.LSN, Hash: 1}, {Epoch: end.Epoch, LSN: end.LSN + 1, Hash: 1}} {
			if text := says(harmless); text != "" {
				t.Fatalf("%s: %s", harmless, text)
			}
		}
		if says(wal.Position{Epoch: end.Epoch, LSN: end.LSN, Hash: end.Hash + 1}) == "" {
			t.Error("no alarm of another history")
		}
		if text := says(end); text != "" {
			t.Errorf("the alarm stays: %s", text)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

// A result that shows a mismatch is recorded even if the previous result came from a node whose
// clock is ahead. That clock also does not postpone the next verification indefinitely.
func TestVerifiedWithWrongClock(t *testing.T) {
	v := newLogVerifier(t, nil)
	now, every := time.Now(), 24*time.Hour
	v.recordResult(admin.Verification{At: now.Add(1000 * time.Hour), By: "b", OK: true, Mark: wal.Position{Epoch: 1, LSN: 10}})
	if due := v.firstRunTime(now, every); due.After(now.Add(every)) {
		t.Errorf("the next comparison is due at %s, now it is %s", due, now)
	}
	v.recordResult(admin.Verification{At: now, By: "a", Mismatched: []string{"c"}, Summary: "the copies differ", Mark: wal.Position{Epoch: 2, LSN: 9}})
	if v.o.Alarms.Get(AlarmDiffers) == "" {
		t.Error("no alarm: the newer comparison was thrown away")
	}
	v.recordResult(admin.Verification{At: now.Add(time.Hour), By: "b", OK: true, Mark: wal.Position{Epoch: 1, LSN: 20}})
	if v.o.Alarms.Get(AlarmDiffers) == "" {
		t.Error("an older comparison has cleared the alarm")
	}
}
