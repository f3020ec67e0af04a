package recovery

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/testlog"
	"repld/wal"
)

// A node trims its log while a search reads it from the beginning.
func TestScanPassesOverLogThatIsTrimmedMeanwhile(t *testing.T) {
	log, _, err := wal.Open(wal.Options{
		FS: vfs.NewMem(), Dir: "wal", Identity: wal.Identity{Cluster: "shop", Group: "g"}, SegmentBytes: 64 << 10,
	})
	must(t, err)
	t.Cleanup(func() { must(t, log.Close()) })
	l, random := testlog.New(t, time.Unix(1, 0)), rand.NewChaCha8([32]byte{})
	for range 30 {
		key := make([]byte, 10<<10)
		_, _ = random.Read(key) // never fails
		l.Add(time.Unix(1, 0), testlog.Set(string(key)))
	}
	for _, f := range l.Frames {
		_, err = log.AppendFrames([]*wal.Frame{f})
		must(t, err)
	}
	start, logs, err := NodeLog{Local: log}.Seek(t.Context(), 0, time.Time{}, l.End().LSN)
	must(t, err)
	var last wal.LSN
	unread, err := Scan(start, func(f *wal.Frame) error {
		last = f.Last()
		_, err := log.TruncateHead(25)
		return err
	}, logs...)
	must(t, err)
	if len(unread) != 1 || !unread[0].IsGap() || unread[0].Last != log.Start().LSN || last != l.End().LSN {
		t.Fatalf("the scan has ended at LSN %d, without %v", last, unread)
	}
	if got := unread[0].String(); !strings.HasSuffix(got, ": they are no longer in the log") {
		t.Errorf("the gap is described as %q", got)
	}
}
