package sealing

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/internal/sharding"
	"repld/test/support/faultfs"
	"repld/wal"
)

const oldHistory = "OLD"

// pair has the disks of the data nodes a and b. Their groups are closed.
type pair struct {
	t       *testing.T
	shard   bool
	archive archive.Options
	target  time.Time
	disks   map[string]*faultfs.Disk
	nodes   map[string]*Service
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) dirs(node string) copies.Dirs {
	return copies.Dirs{FS: p.disks[node], Group: "g", Data: "/data/group-g", Shard: p.shard}
}

// setKey writes a value that also passes for the slot record of a shard.
func setKey(key string) func(*kv.Txn) error {
	return func(x *kv.Txn) error { return x.Set([]byte(key), []byte(rules.SlotsSetting), 0) }
}

// newPair returns a group with three writes. The first is archived and on both nodes. Only b has
// the second, which is before the target, and the third.
func newPair(t *testing.T, shard bool) *pair {
	p := &pair{t: t, shard: shard, target: time.Now().Add(-time.Hour)}
	p.disks = map[string]*faultfs.Disk{"b": faultfs.NewDisk()}
	d := p.dirs("b")
	p.must(durable.MakeDir(d.FS, d.Log(d.Data)))
	id, err := datadir.NewIdentity("shop", "b", p.target)
	p.must(err)
	p.must(datadir.WriteIdentity(d.FS, d.Data, id))
	members := &failover.Members{Epoch: 1, Cluster: failover.ClusterID{ID: oldHistory, Final: true}}
	p.must(failover.WriteMembers(d.FS, d.Files(d.Data), members))
	moved, err := d.MovedFile()
	p.must(errors.Join(err, durable.ReplaceFile(d.FS, moved, nil)))

	p.archive = archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Group: "g", Create: true}
	p.must(p.openArchive().ClaimForHistory(t.Context(), oldHistory))
	p.putFrames(p.write(p.target.Add(-2*time.Minute), setKey("archived")))
	clock := p.disks["b"].Clock()
	p.disks["a"] = p.disks["b"].CrashOn(clock, clock.Now(), faultfs.Everything())
	p.write(p.target.Add(-time.Minute), setKey("unarchived"))
	p.write(p.target.Add(time.Minute), setKey("mistake"))
	return p.start()
}

func (p *pair) openArchive() *archive.Archive {
	ar, err := archive.Open(p.t.Context(), p.archive)
	p.must(err)
	return ar
}

func (p *pair) putFrames(frames ...*wal.Frame) {
	_, err := p.openArchive().PutFrames(p.t.Context(), frames)
	p.must(err)
}

// frames returns the log of b.
func (p *pair) frames() (all []*wal.Frame) {
	d := p.dirs("b")
	_, err := d.ReadLog(d.Data, func(f *wal.Frame) error {
		own, err := wal.ReadFrame(bytes.NewReader(f.Bytes), wal.MaxFrameBytes)
		all = append(all, own)
		return err
	})
	p.must(err)
	return all
}

// write appends a record to the log of b.
func (p *pair) write(at time.Time, edit func(*kv.Txn) error) *wal.Frame {
	d := p.dirs("b")
	log, _, err := wal.Open(wal.Options{
		FS: d.FS, Dir: d.Log(d.Data), Identity: wal.Identity{Cluster: "shop", Group: "g"},
		SegmentBytes: 64 << 10,
	})
	p.must(err)
	state, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 8 << 20, MemTableBytes: 1 << 20})
	p.must(err)
	defer state.Close()
	p.must(state.Apply(p.frames()))
	evaluator := state.NewEvaluator()
	x := evaluator.Begin(at)
	defer x.Abort()
	p.must(edit(x))
	w, err := log.NewWriter(wal.WriterOptions{Epoch: 1, Now: func() time.Time { return at }})
	p.must(err)
	lsn, err := w.Append(x.RecordKind(), x.Effects())
	p.must(errors.Join(err, w.Close(), log.Close()))
	return p.frames()[lsn-1]
}

// link is the network as one node sees it.
type link struct {
	net.Conn
	pair     *pair
	from, to string
}

func (l link) Self() sharding.Endpoint { return sharding.Endpoint{Node: l.from, Addr: l.from} }
func (l link) PeerNode() string        { return l.from }

func (l link) Transport(to sharding.Endpoint) http.RoundTripper {
	l.to = to.Node
	return l
}

func (l link) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	l.pair.nodes[l.to].ServeHTTP(w, r.WithContext(admin.WithCaller(r.Context(), l)))
	return w.Result(), nil
}

func (p *pair) start() *pair {
	p.nodes = map[string]*Service{}
	roster := failover.Roster{{Name: "a", Addr: "a"}, {Name: "b", Addr: "b"}}
	for name := range p.disks {
		peers := &MemberPeers{
			Network: link{pair: p, from: name}, Dirs: p.dirs(name), Configured: roster, OnSealed: func() {},
		}
		p.nodes[name] = New(Options{
			Dirs: p.dirs(name), Cluster: "shop", Peers: peers, Configured: roster,
			Wake: func() {}, Logger: slog.New(slog.DiscardHandler),
		})
		p.nodes[name].SetArchive(p.archive)
	}
	return p
}

// crash returns the pair after both nodes have lost power before an operation.
func (p pair) crash(operation int, policy faultfs.Policy) *pair {
	p.disks = maps.Clone(p.disks)
	for name, disk := range p.disks {
		p.disks[name] = disk.Crash(operation, policy)
	}
	return p.start()
}

func (p *pair) request() rules.Record {
	return rules.Record{Request: &admin.RestoreRequest{
		Source: []string{oldHistory}, OwnArchive: true, ToTime: p.target, Force: true,
		Asked: time.Now(), Seen: map[string]wal.Position{oldHistory: p.frames()[0].End()},
	}}
}

// build leaves a copy in a directory of a.
func (p *pair) build(dir string, record rules.Record) {
	_, err := builder.Run(p.t.Context(), builder.Options{
		FS: p.disks["a"], Archive: p.openArchive(), Of: "shop", Cluster: "shop", Node: "a", Group: "g",
		Dir: dir, InPlace: true, Force: true, Files: map[string][]byte{rules.RecordFile: record.Encode()},
	})
	p.must(err)
}

func (p *pair) commit() admin.Branch {
	a := &attempt{Service: p.nodes["a"], dir: p.dirs("a").Restoring()}
	b, err := a.run(p.t.Context(), a.decideAndCommit)
	p.must(err)
	return b
}

// enter does what a start does before it opens the group, and returns why it could not.
func (p *pair) enter(node string) error {
	ctx, cancel := context.WithCancelCause(p.t.Context())
	defer cancel(nil)
	s := p.nodes[node]
	if _, err := s.Enter(ctx, cancel); err != nil {
		return err
	}
	defer s.Leave()
	if p.shard && s.isReplaced(s.o.History(s.o.Data)) {
		return s.o.SetAside()
	}
	return nil
}
