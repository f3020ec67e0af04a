package node

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
	"repld/wal"
)

// R1, R5: after a VM rollback, the active's log has grown longer than a standby's. Whichever node
// is promoted, the former active exits and the standby's log is continued. The test gives the
// standby a different record at an LSN that the active writes.
func TestRolledBackLogIsTheLongest(t *testing.T) {
	testenv.Long(t)
	for _, candidate := range []string{"a", "b"} {
		bubble.Run(t, candidate, func(t *testing.T) { promoteAfterVMRollback(t, candidate, admin.PromoteRequest{}) })
	}
	bubble.Run(t, "a with consent", func(t *testing.T) { promoteAfterVMRollback(t, "a", admin.PromoteRequest{AllowDataLoss: true}) })
}

func promoteAfterVMRollback(t *testing.T, candidate string, req admin.PromoteRequest) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("k")
	c.waitSettled("a")
	c.stop("b")
	c.stop("c") // so that a promotion needs both a and b
	b := c.open("b")
	forgotten := repeatLast(t, b.group.Log)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	a := c.nodes["a"]
	if _, err := admin.Demote.Run(t.Context(), a.api(), admin.DemoteRequest{}, ignore); err != nil {
		t.Fatal(err)
	}
	writeMarks(t, a.group.Log, forgotten.LSN+1)
	defer a.cancel()
	c.start("b")
	var end error
	until(t, func() error {
		_, err := c.nodes[candidate].promote(req)
		if err == nil {
			t.Fatalf("%s goes on from the log of a", candidate)
		}
		select {
		case end = <-a.ended:
			return nil
		default:
			return err
		}
	})
	if c.detach("a"); end == nil || !strings.Contains(end.Error(), "rolled back") {
		t.Fatalf("a ends with %v", end)
	}
	again := c.open("a")
	if end := again.logEnd(); end.Epoch != forgotten.Epoch {
		t.Errorf("a has begun an epoch: its log ends at %v", end)
	}
	requireNoError(t, again.Close())
	c.start("a", "c")
	c.promote("b")
	c.waitSettled("b")
	if at, err := c.nodes["a"].group.Log.PositionAt(forgotten.LSN); at != forgotten {
		t.Errorf("the history has %v (%v), b had %v", at, err, forgotten)
	}
}

// writeMarks appends marks in the log's last epoch up to the given LSN.
func writeMarks(t *testing.T, l *wal.Log, to wal.LSN) {
	t.Helper()
	w, err := l.NewWriter(wal.WriterOptions{Epoch: l.End().Epoch})
	for lsn := l.End().LSN; err == nil && lsn < to; {
		lsn, err = w.Append(wal.KindMark, []byte("after the snapshot"))
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}
