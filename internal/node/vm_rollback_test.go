package node

import (
	"errors"
	"strings"
	"testing"

	"repld/test/support/bubble"
	"repld/wal"
)

// R1, R11: after a VM rollback, an active lacks records of its own epoch. It exits when it meets a
// standby that has one, and that standby's log is continued. The test gives the standby a record
// that the active lacks.
//
// Faults: H2 (an active whose VM is rolled back, including its memory)
func TestActiveVMRollback(t *testing.T) { bubble.Test(t, testActiveVMRollback) }
func testActiveVMRollback(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("k")
	c.waitSettled("a")
	c.stop("b")
	b := c.open("b")
	forgotten := repeatLast(t, b.group.Log)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	a := c.detach("a")
	defer a.cancel()
	c.start("b")
	if err := mustReceive(t, a.ended, "the end of a"); err == nil || !strings.Contains(err.Error(), "rolled back") {
		t.Fatalf("a ends with %v", err)
	}
	c.start("a")
	if c.nodes["a"].group.Fence.Voter() {
		t.Error("the log of a counts still")
	}
	c.promote("c")
	c.waitSettled("c")
	if at, err := c.nodes["a"].group.Log.PositionAt(forgotten.LSN); at != forgotten {
		t.Errorf("the history has %v (%v), b had %v", at, err, forgotten)
	}
}

// repeatLast appends the records of a log's last frame once more, in the same epoch, and returns
// the new end.
func repeatLast(t *testing.T, l *wal.Log) wal.Position {
	t.Helper()
	last, err := l.FrameAt(l.End().LSN)
	if err != nil {
		t.Fatal(err)
	}
	w, err := l.NewWriter(wal.WriterOptions{Epoch: l.End().Epoch})
	if err != nil {
		t.Fatal(err)
	}
	err = last.Each(func(r wal.Record) error {
		_, err := w.Append(r.Kind, r.Payload)
		return err
	})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return l.Durable()
}
