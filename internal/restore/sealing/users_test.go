package sealing

import (
	"errors"
	"maps"
	"testing"
	"time"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// trim leaves b with a state that has its first frames, and a log that has only the others.
func (p *pair) trim(applied int) {
	d, frames := p.dirs("b"), p.frames()
	state, err := kv.Open(kv.Options{FS: d.FS, Dir: d.State(d.Data), CacheBytes: 8 << 20, MemTableBytes: 1 << 20})
	p.must(err)
	p.must(errors.Join(state.Apply(frames[:applied]), state.Flush(), state.Close()))
	log, _, err := wal.Open(wal.Options{
		FS: d.FS, Dir: d.Log(d.Data), Identity: wal.Identity{Cluster: "shop", Group: "g"},
		SegmentBytes: 64 << 10,
	})
	p.must(err)
	p.must(log.Reset(frames[applied-1].End(), wal.SaveOptions{}))
	_, err = log.AppendFrames(frames[applied:])
	p.must(errors.Join(err, log.Close()))
}

// R43: neither the archive nor a log has the record that rotates app.
func TestRestoreAcrossAGapKeepsTheNewestUsers(t *testing.T) {
	p := newPair(t, false)
	record := p.request()
	record.Request.ToTime = time.Time{}
	record.Request.ToLSN = 1
	record.Content.UserRows = map[string]string{"app": "on #old", "fired": "on", "same": "on"}
	p.write(time.Now(), func(x *kv.Txn) error {
		return errors.Join(x.StoreUser("app", "on #new"), x.StoreUser("same", "on"))
	})
	p.write(time.Now(), func(x *kv.Txn) error { return x.StoreUser("unapplied", "on") })
	p.trim(4)
	d := p.dirs("a")
	p.build(d.Restoring(), record)
	p.commit()
	p.must(p.enter("a"))
	kept, err := rules.ReadKeptUsers(d.FS, d.Files(d.Data))
	if want := (layout.UserChanges{"app": "on #new", "fired": "", "unapplied": "on"}); !maps.Equal(kept.Changes, want) {
		t.Errorf("keeps %v: %v", kept.Changes, err)
	}
}
