//go:build integration

package node

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/restore/builder"
	"repld/wal"
)

// A backup and the archived log can be restored to every kind of recovery target, and yield the
// digest recorded there. The restored node belongs to a new cluster (R11) and serves on its own.
func TestRestoreToPointsInTime(t *testing.T) {
	realClocks(t)
	for _, keyed := range []bool{false, true} {
		t.Run(fmt.Sprintf("key=%t", keyed), func(t *testing.T) {
			key := ""
			if keyed {
				key = filepath.Join(t.TempDir(), "key")
				if _, err := archive.NewKey(key); err != nil {
					t.Fatal(err)
				}
			}
			c, dir := newArchivingCluster(t, func(_ string, o *Options) { o.Archive.KeyFile = key })
			a := c.nodes["a"]
			for i := range 50 {
				a.mustSet(fmt.Sprintf("k%02d", i))
			}
			atFirst, first := a.digestNow(t)
			b := a.backup(t)
			if b.Digest != first || b.Sent == 0 {
				t.Fatalf("backup %+v, want digest %s", b, first)
			}
			for i := range 50 {
				a.mustPut(t, fmt.Sprintf("k%02d", i), "changed")
			}
			atSecond, second := a.digestNow(t)
			between := time.Now()
			a.del(t, "k07", "k08")
			c.promote("b") // another node continues the archive in the next epoch
			c.waitSettled("b")
			n := c.nodes["b"]
			n.mustSet("last")
			atLast, last := n.digestNow(t)
			n.waitArchived(t, atLast.LSN)
			ar := c.openArchive(t, dir, key)
			for _, tc := range []struct {
				name   string
				o      builder.Options
				at     wal.LSN
				digest wal.Hash
			}{
				{"first", builder.Options{ToLSN: atFirst.LSN}, atFirst.LSN, first},
				{"second", builder.Options{ToLSN: atSecond.LSN}, atSecond.LSN, second},
				{"time", builder.Options{ToTime: between}, atSecond.LSN, second},
				{"latest", builder.Options{}, atLast.LSN, last},
				{"behind the archive", builder.Options{ToTime: time.Now().Add(time.Hour)}, atLast.LSN, last},
			} {
				t.Run(tc.name, func(t *testing.T) {
					o := tc.o
					o.Archive, o.Of, o.Cluster, o.Node, o.Dir = ar, "shop", "shop-restored", "r", filepath.Join(t.TempDir(), "r")
					r, err := builder.Run(t.Context(), o)
					if err != nil {
						t.Fatal(err)
					}
					if r.Position.LSN != tc.at || r.Digest.Hash != tc.digest {
						t.Fatalf("restored %+v, want LSN %d with digest %s", r, tc.at, tc.digest)
					}
					if behind := o.ToTime.After(time.Now()); r.Ends.IsZero() == behind {
						t.Errorf("the archive ends before the moment: %t, said: %s", behind, r.Ends)
					}
					serveRestored(t, o, r)
				})
			}
			if rep, err := ar.Check(t.Context(), true, nil); err != nil || rep.To.LSN < atLast.LSN || rep.From.LSN != b.Position.LSN {
				t.Fatalf("check %+v: %v", rep, err)
			}
		})
	}
}
