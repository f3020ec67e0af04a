package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// shardLink is the replication link to one master of a Redis Cluster.
type shardLink struct {
	stream
	master psyncclient.Source
	replID string // may be read once linked is true
}

// shardLinks are the links of one attempt. They start and end together.
type shardLinks struct {
	all       []*shardLink
	libraries sync.Map // the code of each function library in the snapshots, by name
}

func (s *shardLinks) linked() bool {
	return s != nil && !slices.ContainsFunc(s.all, func(l *shardLink) bool { return !l.linked.Load() })
}

// followShards replicates from all shards of the mark until one link fails.
func (tm *activeTerm) followShards(ctx context.Context, m migrationMark, scope keyScope) error {
	if m.Sharded.Sealed {
		return nil
	}
	masters, err := m.Sharded.findMasters(ctx, *m.Source)
	if err != nil {
		return err
	}
	if !m.Sharded.loaded() { // the keys of one shard cannot be removed without a scan
		for n, shard := range m.Sharded.Shards {
			m.Sharded.Shards[n] = shardMark{Slots: shard.Slots}
		}
		if err := tm.restartLoad(ctx, m); err != nil {
			return err
		}
	}
	links := &shardLinks{}
	for n, master := range masters {
		scope.shard = &master.Slots
		links.all = append(links.all, &shardLink{stream: stream{&progress{}, scope, n}, master: m.Source.At(master.Addr)})
	}
	tm.shards.Store(links)
	defer tm.shards.Store(nil)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for _, l := range links.all {
		fail := func(err error) { cancel(fmt.Errorf("shard %s: %w", l.master.Addr, err)) }
		running.Go(func() { fail(tm.followShard(ctx, m, l, links)) })
		running.Go(func() { fail(l.watchSlots(ctx)) })
	}
	running.Wait()
	return context.Cause(ctx)
}

func (tm *activeTerm) followShard(ctx context.Context, m migrationMark, l *shardLink, links *shardLinks) error {
	c, err := psyncclient.Dial(ctx, l.master)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	source, err := producerOf(c)
	if err != nil {
		return err
	}
	at := l.position(m)
	from, whole, err := c.PSync(at.ReplOffset, tm.o.Dir, tm.o.CheckSpace)
	if err != nil {
		return err
	}
	next := streamPosition{from, at.db}
	advance := func(t *kv.Txn) error { return l.advance(t, at, next) }
	switch {
	case whole && at.ID != "":
		next = streamPosition{}
		return errors.Join(errors.New("it cannot continue its stream, so all shards are loaded again"),
			tm.commitRecord(ctx, m.requireCurrent(advance)))
	case whole:
		var snapshot *fileLoader
		if snapshot, err = tm.loadSnapshot(ctx, c, m, l.stream); err != nil {
			return err
		}
		next.db = snapshot.file.StreamDB
		err = links.finishSnapshot(snapshot, advance)
	case next != at: // a replica was promoted, and has a new replication ID
		err = tm.commitRecord(ctx, m.requireCurrent(advance))
	}
	if err != nil {
		return err
	}
	l.replID = from.ID
	l.committed.Store(from.Offset)
	l.linked.Store(true)
	if links.linked() {
		tm.clearProblem()
	}
	tm.o.Logger.Info("replicating from the import source", "source", l.master.Addr, "offset", from.Offset)
	return tm.applyCommands(ctx, c, source, m, l.stream, next)
}

// finishSnapshot is snapshot.finish for a shard. Its libraries have passed a dry run, but another
// shard may have committed a function of the same name since then.
func (s *shardLinks) finishSnapshot(snapshot *fileLoader, complete func(*kv.Txn) error) error {
	if err := s.addLibraries(snapshot.libraries); err != nil {
		return err
	}
	err := snapshot.finish(complete)
	if errors.As(err, new(*rdbconv.CommandError)) {
		return &permanentError{fmt.Errorf("its function libraries cannot be combined with those of the other shards: %w", err)}
	}
	return err
}

// addLibraries refuses a library that another shard has with other code, since only one can stay.
func (s *shardLinks) addLibraries(libraries []rdb.Part) error {
	for _, p := range libraries {
		header, _, _ := bytes.Cut(p.Library, []byte("\n"))
		_, name, _ := bytes.Cut(header, []byte("="))
		name = bytes.Trim(name, " \t\r\"'")
		if code, _ := s.libraries.LoadOrStore(string(name), string(p.Library)); code != string(p.Library) {
			return &permanentError{fmt.Errorf("the function library %.100q differs between shards: load one version on all masters", name)}
		}
	}
	return nil
}

const slotCheckInterval = time.Second

// watchSlots returns when the master reports other slots or another role. It ignores a failed
// check, which must not discard a long load: the cut-over checks again.
func (l *shardLink) watchSlots(ctx context.Context) error {
	for {
		err := checkMaster(ctx, l.master, l.scope.shard)
		if errors.Is(err, errSlotsChanged) || errors.Is(err, errNotMaster) {
			return err
		}
		select {
		case <-time.After(slotCheckInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// describe sets the totals of all links in status.
func (s *shardLinks) describe(ctx context.Context, status *SourceStatus) {
	status.Linked, status.Read, status.Size, status.Offset = s.linked(), 0, 0, 0
	if status.Loading = !status.Linked; s == nil {
		return
	}
	for _, l := range s.all {
		status.Read += l.read.Load()
		status.Offset += l.committed.Load()
	}
	if !status.Linked {
		return
	}
	var total int64
	for _, l := range s.all {
		behind := l.lag(ctx, l.master, l.replID)
		if behind < 0 {
			return
		}
		total += behind
	}
	status.Behind = total
}
