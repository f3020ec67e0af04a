package sealing

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/snapshot"
	"repld/wal"
)

// prepare has b prepare the state of the copy on a, and returns its source.
func (p *pair) prepare() string {
	standbys, err := p.nodes["a"].Prepare(p.t.Context(), admin.PrepareRequest{Nodes: []string{"b"}},
		func(admin.Event) {})
	p.must(err)
	if standbys[0].From == "" {
		p.t.Fatal(standbys[0].Problem)
	}
	return standbys[0].From
}

// prepared returns the digest of the state that b has for a copy on a, or zero if there is none.
func (p *pair) prepared(copyDir string) (none kv.Digest, _ error) {
	b := p.dirs("b")
	dir := filepath.Join(b.Prepared(), p.dirs("a").History(copyDir))
	if found, err := durable.Exists(b.FS, dir); !found || dir == b.Prepared() {
		return none, err
	}
	digest, _, err := kv.DigestDir(p.t.Context(), b.FS, dir, 0)
	return digest, err
}

func (p *pair) checkPrepared(copyDir string) error {
	a := p.dirs("a")
	want, _, copyErr := kv.DigestDir(p.t.Context(), a.FS, a.State(copyDir), 0)
	got, err := p.prepared(copyDir)
	if got != want {
		err = errors.Join(err, fmt.Errorf("b has prepared %+v, want %+v", got, want))
	}
	return errors.Join(copyErr, err)
}

// checkpoint gives b a state with some frames, and returns the directory of its checkpoint.
func (p *pair) checkpoint(frames []*wal.Frame) string {
	d := p.dirs("b")
	state, err := kv.Open(kv.Options{FS: d.FS, Dir: d.State(d.Data), CacheBytes: 8 << 20, MemTableBytes: 1 << 20})
	p.must(err)
	defer state.Close()
	p.must(state.Apply(frames))
	ring, err := snapshot.OpenRing(snapshot.RingOptions{
		FS: d.FS, Dir: filepath.Join(d.Files(d.Data), datadir.Ring), Live: d.State(d.Data),
		Cluster: "shop", Group: "g", Source: state,
	})
	p.must(err)
	defer ring.Close()
	created, err := ring.Create(p.t.Context())
	p.must(err)
	return created.Dir
}

func (p *pair) tableIn(dir string) string {
	names, err := p.disks["b"].List(dir)
	p.must(err)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			return filepath.Join(dir, name)
		}
	}
	p.t.Fatalf("%s has no table", dir)
	return ""
}

// checkpointCases give b a checkpoint. A restore to LSN 2 may use only those that are usable.
var checkpointCases = map[string]struct {
	usable bool
	create func(*pair)
}{
	"before the target": {true, func(p *pair) { p.checkpoint(p.frames()[:1]) }},
	"at the target":     {true, func(p *pair) { p.checkpoint(p.frames()[:2]) }},
	"after the target":  {false, func(p *pair) { p.checkpoint(p.frames()) }},
	"diverged":          {false, func(p *pair) { p.checkpoint(newPair(p.t, false).frames()[:1]) }},
	"diverged at the target": {false, func(p *pair) {
		p.checkpoint(newPair(p.t, false).frames()[:2])
	}},
	"missing table": {false, func(p *pair) {
		p.must(p.disks["b"].Remove(p.tableIn(p.checkpoint(p.frames()[:1]))))
	}},
	"damaged table": {false, func(p *pair) {
		table := p.tableIn(p.checkpoint(p.frames()[:2]))
		content, err := durable.ReadFile(p.disks["b"], table, 1<<20)
		p.must(err)
		content[len(content)/8] ^= 1
		p.must(durable.ReplaceFile(p.disks["b"], table, content))
	}},
	"of a wrong state": {false, func(p *pair) {
		p.checkpoint(p.frames()[:1])
		d := p.dirs("b")
		p.must(durable.ReplaceFile(d.FS, filepath.Join(d.State(d.Data), "WRONG"), nil))
	}},
}

// R11, R35.
func TestStandbyUsesOnlyACheckpointThatLeadsToTheCopy(t *testing.T) {
	for name, c := range checkpointCases {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, false)
			p.putFrames(p.frames()[1])
			c.create(p)
			p.build(p.dirs("a").Restoring(), p.request())
			if from := p.prepare(); strings.HasPrefix(from, "checkpoint") != c.usable {
				t.Errorf("the state is from %s", from)
			}
			p.must(p.checkPrepared(p.dirs("a").Restoring()))
			doubting := p.request()
			doubting.NoLocal = true
			p.must(rules.WriteRecord(p.disks["a"], p.dirs("a").Restoring(), doubting))
			if from := p.prepare(); from != "node a" {
				t.Errorf("despite a doubt, the state is from %s", from)
			}
		})
	}
}

// buildOnB builds a copy as of the target time in the way of a running restore.
func (p *pair) buildOnB(local []copies.LocalState, plan string) builder.Result {
	d := p.dirs("b")
	built, err := builder.Run(p.t.Context(), builder.Options{
		FS: d.FS, Archive: p.openArchive(), Of: "shop", Cluster: "shop", Node: "b", Group: "g",
		Dir: d.Restoring(), InPlace: true, ToTime: p.target, Local: local, Plan: plan,
	})
	p.must(errors.Join(err, p.nodes["b"].discardCopy(p.t.Context(), d.History(d.Restoring()))))
	return built
}

func TestCopyFromACheckpointEqualsThatFromTheArchive(t *testing.T) {
	for name, c := range checkpointCases {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, false)
			p.putFrames(p.frames()[1:]...)
			c.create(p)
			want := p.buildOnB(nil, "")
			got := p.buildOnB(p.dirs("b").LocalStates(), "")
			same := got.Digest == want.Digest && got.RecoveryPoint.Equal(want.RecoveryPoint)
			if !same || (got.Local != "") != c.usable {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

// R36.
func TestPlanKeepsItsStateForADay(t *testing.T) {
	p := newPair(t, false)
	p.putFrames(p.frames()[1:]...)
	d := p.dirs("b")
	planned := p.buildOnB(nil, d.Planning())
	if run := p.buildOnB(d.LocalStates(), ""); run.Replayed != 0 || run.Digest != planned.Digest {
		t.Errorf("the plan gave %+v, and the run %+v", planned, run)
	}
	info, err := d.FS.Stat(d.Planned())
	p.must(err)
	for _, age := range []time.Duration{time.Hour, rules.PreparedLifetime + time.Hour} {
		p.must(p.nodes["b"].expireStates(t.Context(), info.ModTime().Add(age)))
		if kept := p.nodes["b"].hasKeptState(); kept != (age < rules.PreparedLifetime) {
			t.Errorf("kept is %t after %s", kept, age)
		}
	}
}

// fullDisk has one free byte.
type fullDisk struct{ vfs.FS }

func (fullDisk) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{AvailBytes: 1}, nil }

// A checkpoint at the target takes no space, but the log of the new history does.
func TestStandbyWithCheckpointNeedsRoomForItsLog(t *testing.T) {
	p := newPair(t, false)
	p.checkpoint(p.frames()[:1])
	p.build(p.dirs("a").Restoring(), p.request())
	p.nodes["b"].o.FS = fullDisk{p.disks["b"]}
	p.nodes["b"].o.CopyOverhead = 2
	standbys, err := p.nodes["a"].Prepare(t.Context(), admin.PrepareRequest{Nodes: []string{"b"}}, nil)
	if err != nil || !strings.Contains(standbys[0].Problem, "disk space") {
		t.Errorf("%+v, %v", standbys, err)
	}
	checked, err := p.nodes["a"].Install(t.Context(), admin.InstallRequest{Plan: true, Step: admin.CheckCopy})
	if err != nil || checked.Nodes[1].HasCheckpoint {
		t.Errorf("the plan counts on the checkpoint: %+v, %v", checked.Nodes, err)
	}
}

func TestDiscardingACopyDeletesThePreparedStates(t *testing.T) {
	p := newPair(t, false)
	p.build(p.dirs("a").Restoring(), p.request())
	p.prepare()
	d := p.dirs("a")
	p.must(p.nodes["a"].discardCopy(t.Context(), d.History(d.Restoring())))
	if p.nodes["b"].hasKeptState() {
		t.Error("b still has its state")
	}
}

// R35: the seal does not read what the preview has read, unless the log has been replaced.
func TestDescriptionResumesAtTheEndOfAnEarlierOne(t *testing.T) {
	p, other := newPair(t, false), newPair(t, false)
	query := copies.QueryFor(*p.request().Request)
	describe := func(p *pair, earlier *copies.Description) (_ *copies.Description, frames int) {
		d := p.dirs("b")
		c, err := d.Describe(d.Data, copies.Scan{Query: query, Earlier: earlier, OnFrame: func() { frames++ }})
		p.must(err)
		return &copies.Description{Query: query, Copy: c}, frames
	}
	preview, _ := describe(p, nil)
	foreign, _ := describe(other, nil)
	foreign.Copy.Undone.Writes = 100
	p.write(time.Now(), setKey("later"))
	whole, _ := describe(p, nil)
	for earlier, want := range map[*copies.Description]int{preview: 1, whole: 0, foreign: 5} {
		got, frames := describe(p, earlier)
		if frames != want || fmt.Sprint(got) != fmt.Sprint(whole) {
			t.Errorf("%d frames gave %+v, want %d and %+v", frames, got, want, whole)
		}
	}
}

// R36: the download of an interrupted restore is kept for a day, and as long as its command runs.
func TestInterruptedDownloadExpires(t *testing.T) {
	p := newPair(t, false)
	b, d := p.nodes["b"], p.dirs("b")
	p.must(durable.MakeDir(d.FS, filepath.Join(d.Restoring(), datadir.Staging)))
	running, err := datadir.Lock(d.FS, d.Restoring())
	p.must(err)
	info, err := d.FS.Stat(d.Restoring())
	p.must(err)
	old := rules.PreparedLifetime + time.Hour
	if err := b.expireStates(t.Context(), info.ModTime().Add(old)); err == nil || !b.hasKeptState() {
		t.Errorf("while the command runs: %v", err)
	}
	p.must(running.Close())
	for _, age := range []time.Duration{time.Hour, old} {
		p.must(b.expireStates(t.Context(), info.ModTime().Add(age)))
		if kept := b.hasKeptState(); kept != (age < old) {
			t.Errorf("kept is %t after %s", kept, age)
		}
	}
}
