package node

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R12, R26: a standby keeps the log that it would have to archive after a failover, within limits.
func TestStandbyKeepsUnarchivedLog(t *testing.T) {
	const retain = 256 << 10
	var free atomic.Uint64
	free.Store(1 << 30)
	// write adds about size bytes to the log.
	write := func(t *testing.T, c *cluster, size int) {
		value := strings.Repeat("x", 16<<10)
		for range size / len(value) {
			c.nodes["a"].mustPut(t, "key", value)
		}
		c.waitSettled("a")
	}
	expectTrimmedTo := func(t *testing.T, c *cluster, limit int64) {
		t.Helper()
		b := c.nodes["b"].group
		for range 2 { // a trim also keeps what the previous one needed
			requireNoError(t, b.Store.TrimOnce())
		}
		if size := b.Log.Bytes(); size > limit {
			t.Fatalf("the standby's log has %d bytes, want at most %d", size, limit)
		}
	}
	beginOutage := func(t *testing.T) (*cluster, *faultyStore) {
		store, err := archive.OpenStore("file://" + t.TempDir())
		requireNoError(t, err)
		f := &faultyStore{Store: store}
		f.noBackups.Store(true) // a backup would close a gap
		c := runningPair(t, func(_ string, o *Options) {
			o.FS = freeSpaceFS{o.FS, free.Load}
			o.Archive.Store, o.Archive.Interval = f, 100*time.Millisecond
			o.WAL.SegmentSize, o.WAL.Retain, o.WAL.Codec = retain/4, retain, "none"
		})
		write(t, c, 2*retain)
		time.Sleep(6 * time.Second) // the standby asks the active what is archived
		expectTrimmedTo(t, c, retain)
		f.down.Store(true)
		write(t, c, retain) // its files take half as much again
		expectTrimmedTo(t, c, 2*retain)
		return c, f
	}
	bubble.Run(t, "failover", func(t *testing.T) {
		c, f := beginOutage(t)
		c.stop("a")
		b := c.nodes["b"]
		_, err := b.promote(admin.PromoteRequest{Sync: new(0)})
		requireNoError(t, err)
		f.down.Store(false)
		b.waitArchived(t, b.logEnd().LSN)
		if gap := b.group.Archiver.Status().Gap; gap != 0 {
			t.Errorf("the archive has a gap up to LSN %d", gap)
		}
	})
	bubble.Run(t, "little space", func(t *testing.T) {
		c, _ := beginOutage(t)
		free.Store(retain)
		defer free.Store(1 << 30)
		expectTrimmedTo(t, c, retain)
	})
	bubble.Run(t, "limits", func(t *testing.T) {
		c, _ := beginOutage(t)
		write(t, c, 2*retain)
		expectTrimmedTo(t, c, 2*retain)
		c.nodes["b"].group.Store.SetDiskFull(true)
		expectTrimmedTo(t, c, retain)
	})
}

// freeSpaceFS reports a chosen number of free bytes.
type freeSpaceFS struct {
	vfs.FS
	free func() uint64
}

func (f freeSpaceFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free(), TotalBytes: 2 * f.free()}, nil
}
