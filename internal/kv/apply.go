package kv

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/largevalue"
	"repld/internal/base/maxprocs"
	"repld/internal/kv/layout"
	"repld/wal"
)

const (
	// splitDivisor limits a batch to 1/splitDivisor of a memtable. Pebble retains a batch larger
	// than half a memtable until it is flushed, and operations take more space in a memtable than
	// in a batch.
	splitDivisor = 8
	// A batch of at least 1/largeDivisor of a memtable may be retained by Pebble, which counts
	// about 200 bytes even for a tiny operation.
	largeDivisor = 128
	// maxRetainedBuffer is the size of the largest batch buffer that is kept for reuse.
	maxRetainedBuffer = 8 << 20
)

// applyBatch describes the contents of one Pebble commit and the state after it.
type applyBatch struct {
	n           uint32 // number of operations
	end         wal.Position
	keys        [layout.Keyspaces]int64
	counts      layout.KeyspaceSet // keyspaces whose key count changed
	mapping     *layout.DBMapping  // nil if unchanged
	next        ID
	nextChanged bool
	formatV2    bool // a KindEffects2 record has been seen
	version     byte // the value of layout.VersionRow; 0 before version 3
	clears      bool
	deletes     int64 // number of point deletions
	// swept lists the collections that were removed by a range deletion.
	swept []ID
	marks []string
	recs  uint64

	dropsScripts, flushesScripts bool
	changesUsers                 bool
	modules                      *layout.ModuleSet // nil if unchanged
}

// Apply applies committed frames in order. It normally uses a single commit, but starts a new one
// after a frame with marks or when the batch is large. A frame is never split.
//
// Frames at or below Applied are skipped. Apply returns ErrGap or ErrDiverged for a frame that does
// not continue the applied position, and ErrBadEffects for a malformed record. That frame and all
// later ones are not applied.
//
// On return the effects are visible but not yet durable; see DurablyApplied. After OnFatal, a call
// may never return.
func (s *Store) Apply(frames []*wal.Frame) error {
	if err := s.acquire(); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer s.release()
	defer s.beginLargeApply(frames)()
	if err := s.lockApply(); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer s.apply.Unlock()

	g := applyBatch{end: s.Applied(), keys: s.keyCounts(), next: ID(s.next.Load()), formatV2: s.formatV2.Load(), version: byte(s.version.Load())}
	s.apply.buf = append(s.apply.buf[:0], make([]byte, layout.BatchHeader)...)
	for _, f := range frames {
		skip, err := checkFrameOrder(g.end, f)
		if skip {
			continue
		}
		size := len(s.apply.buf)
		was := g
		if err == nil {
			err = s.addToBatch(&g, f)
		}
		if err != nil {
			// The frames before the bad one are valid and are still applied.
			s.apply.buf = s.apply.buf[:size]
			return errors.Join(fmt.Errorf("apply: %w", err), s.commit(&was))
		}
		if len(g.marks) > 0 || len(s.apply.buf) >= int(s.o.MemTableBytes/splitDivisor) {
			if err := s.commit(&g); err != nil {
				return err
			}
		}
	}
	return s.commit(&g)
}

// checkFrameOrder returns an error unless f directly follows the position at or was already
// applied. In the latter case skip is true.
func checkFrameOrder(at wal.Position, f *wal.Frame) (skip bool, err error) {
	end := f.End()
	switch {
	case end.LSN < at.LSN:
		return true, nil
	case end.LSN == at.LSN && end.Hash == at.Hash:
		return true, nil
	case f.First <= at.LSN:
		return false, &SequenceError{Applied: at, First: f.First, Prev: f.Prev, Kind: ErrDiverged}
	case f.First != at.LSN+1:
		return false, &SequenceError{Applied: at, First: f.First, Prev: f.Prev, Kind: ErrGap}
	case f.Prev != at.Hash || f.Epoch < at.Epoch:
		return false, &SequenceError{Applied: at, First: f.First, Prev: f.Prev, Kind: ErrDiverged}
	}
	return false, nil
}

// addToBatch appends f's operations to the batch.
func (s *Store) addToBatch(g *applyBatch, f *wal.Frame) error {
	defer largevalue.BeginProcessing(int(f.Raw))()
	// The frame is decompressed behind the batch, from where its operations only move forward.
	s.apply.buf = largevalue.Grow(s.apply.buf, int(f.Raw))
	raw := s.apply.buf[len(s.apply.buf):]
	err := f.EachIn(&raw, func(r wal.Record) error {
		g.recs++
		switch r.Kind {
		case wal.KindEffects, wal.KindEffects2:
			p, err := layout.Parse(r.Kind, r.Payload)
			if err != nil {
				return fmt.Errorf("record %d: %w", r.LSN, err)
			}
			s.apply.buf = largevalue.Append(s.apply.buf, p.Ops)
			g.n, g.deletes = g.n+p.N, g.deletes+p.Deletes
			g.clears = g.clears || p.Clears
			g.swept = append(g.swept, p.Swept...)
			if p.HasCount {
				g.setKeyCount(0, p.Count)
			}
			for _, c := range p.OtherCounts {
				g.setKeyCount(c.Keyspace, c.Keys)
			}
			if p.Mapping != nil {
				g.mapping = p.Mapping
			}
			if p.HasNext {
				g.next, g.nextChanged = p.Next, true
			}
			g.formatV2 = g.formatV2 || p.FormatV2
			g.version = max(g.version, p.Version)
			g.modules = cmp.Or(p.Modules, g.modules)
			g.changesUsers = g.changesUsers || p.Users
			g.dropsScripts = g.dropsScripts || p.DroppedScripts > 0
			// An eviction stores another script in the same record.
			g.flushesScripts = g.flushesScripts || p.DroppedScripts > p.StoredScripts
		case wal.KindEpochStart:
		case wal.KindMark:
			g.marks = append(g.marks, string(r.Payload))
		default:
			return fmt.Errorf("record %d: %w: %v", r.LSN, ErrVersion, r.Kind)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("frame at %d: %w", f.First, err)
	}
	g.end = f.End()
	return nil
}

func (g *applyBatch) setKeyCount(s layout.KeyspaceID, keys int64) {
	g.keys[s] = keys
	g.counts |= 1 << s
}

// commit makes the batch visible together with its position, and resets g for the next batch.
func (s *Store) commit(g *applyBatch) error {
	if g.end == s.Applied() {
		return nil
	}
	if g.recs > 1 { // they become visible together
		var dropped uint32
		s.apply.buf, dropped = layout.DropSuperseded(s.apply.buf)
		g.n -= dropped
	}
	ops := s.apply.buf[layout.BatchHeader:]
	if g.deletes > 0 {
		s.waste.RecordDeletes(layout.DeletedKeys(ops))
	}
	places := s.mapping.Load()
	if g.mapping != nil {
		s.mapping.Store(nil) // block readers, which would otherwise search the wrong keyspace
	}
	var err error
	if s.buffer.shouldBuffer(ops, g) {
		err = s.bufferOps(ops, g)
	} else if err = s.drainBufferLocked(); err == nil {
		s.beginPublish(ops, g, false)
		s.apply.buf, err = s.writeToPebble(s.apply.buf, g)
		s.endPublish(g, err == nil)
	}
	s.apply.buf = append(s.apply.buf[:0], make([]byte, layout.BatchHeader)...)
	if err != nil {
		s.mapping.Store(places)
		return fmt.Errorf("apply up to %s: %w", g.end, err)
	}
	end := g.end
	s.mapping.Store(cmp.Or(g.mapping, places))
	s.next.Store(uint64(g.next))
	s.formatV2.Store(g.formatV2)
	s.version.Store(uint32(g.version))
	if g.dropsScripts {
		s.scriptsRemoved(end, g.flushesScripts)
	}
	if g.modules != nil {
		s.modules.Store(g.modules)
	}
	if g.changesUsers {
		s.usersChanged.Store(uint64(end.LSN))
	}
	s.applied.Store(&end)
	s.records.Add(g.recs)
	s.recordDeletions(g)
	err = s.emitDigestMarks(end, g.marks)
	*g = applyBatch{end: end, keys: g.keys, next: g.next, formatV2: g.formatV2, version: g.version}
	return err
}

// bufferOps makes ops visible by adding them to the write buffer.
func (s *Store) bufferOps(ops []byte, g *applyBatch) error {
	if s.buffer.full(ops, g.n) {
		if err := s.awaitDrained(); err != nil {
			return err
		}
		s.drainAsync(s.buffer.rotate())
	}
	s.beginPublish(ops, g, true)
	s.buffer.add(ops, g)
	s.endPublish(g, true)
	return nil
}

// beginPublish is called before ops become visible, and endPublish afterwards. sure means that the
// commit cannot fail.
func (s *Store) beginPublish(ops []byte, g *applyBatch, sure bool) {
	s.changes.beginCommit(ops, g)
	s.readCache.BeginCommit(ops, sure)
}

func (s *Store) endPublish(g *applyBatch, committed bool) {
	if committed {
		for i := range g.counts.Each() {
			s.keys[i].Store(g.keys[i])
		}
	}
	s.readCache.EndCommit()
	s.changes.endCommit()
}

// maxBufferedSkips is the number of deleted rows that scans may skip in the write buffer before it
// is drained early. They cost about as much as the smaller batch does.
const maxBufferedSkips = 1024

// recordBufferedSkips starts a drain once scans have skipped enough deleted rows in the write
// buffer. In Pebble, they can seek past them. It never waits.
func (s *Store) recordBufferedSkips(n int) {
	if n == 0 {
		return
	}
	s.skippedRows.Add(uint64(n))
	if s.buffer.skipped.Add(int64(n)) < maxBufferedSkips || !s.apply.TryLock() {
		return
	}
	defer s.apply.Unlock()
	if !s.buffer.draining() && s.buffer.nonEmpty.Load() {
		s.drainAsync(s.buffer.rotate())
	}
}

// drainAsync drains a stage in the background.
func (s *Store) drainAsync(st *stage) {
	if !s.refs.Acquire(0) { // the state is being closed
		s.drainStage(st)
		return
	}
	go func() {
		defer s.release()
		defer maxprocs.BeginBusy()()
		s.drainStage(st)
	}()
}

// drainStage writes a stage to Pebble.
func (s *Store) drainStage(st *stage) {
	buf, err := s.writeToPebble(st.buf, &st.after)
	if err != nil {
		s.health.fatal(fmt.Errorf("apply up to %s: %w", st.after.end, err))
		return // keep the stage, so that its effects stay visible
	}
	s.buffer.finishDrain(buf)
}

// awaitDrained waits until no stage is draining. The caller must hold s.apply, which prevents a new
// drain from starting.
func (s *Store) awaitDrained() error {
	if err := s.health.err(); err != nil || s.buffer.drained == nil {
		return err
	}
	select {
	case <-s.buffer.drained:
		return nil
	case <-s.health.dead:
		return s.health.err()
	}
}

// DrainBuffer moves all buffered effects into Pebble. Calling it in advance shortens the wait of a
// later range scan or snapshot.
func (s *Store) DrainBuffer() error { return s.drainBuffer() }

// drainBuffer waits until Pebble holds every effect that is visible now. Apply may run
// concurrently, so Pebble may hold later commits too, but never a partial one. Because callers hold
// locks, it returns as soon as the state fails, even if Pebble is blocked (R12).
func (s *Store) drainBuffer() error {
	for rotation := uint64(0); s.buffer.nonEmpty.Load(); {
		drained, err := s.drainBufferStep(&rotation)
		if drained == nil || err != nil {
			return err
		}
		select {
		case <-drained:
		case <-s.health.dead:
			return s.health.err()
		}
	}
	return nil
}

// drainBufferStep performs one step of drainBuffer and returns a channel to wait on. The first call
// stores the number of the current stage in *rotation. The channel is nil once that stage is in
// Pebble.
func (s *Store) drainBufferStep(rotation *uint64) (<-chan struct{}, error) {
	if err := s.acquire(); err != nil {
		return nil, err
	}
	defer s.release()
	if err := s.lockApply(); err != nil {
		return nil, err
	}
	defer s.apply.Unlock()
	g := s.buffer
	if *rotation == 0 {
		*rotation = g.rotations + 1
	}
	switch {
	case g.rotations > *rotation:
		return nil, nil
	case g.draining():
	case g.rotations == *rotation || !s.buffer.nonEmpty.Load():
		return nil, nil
	default:
		s.drainAsync(g.rotate())
	}
	return g.drained, nil
}

// drainBufferLocked is like drainBuffer, but the caller must hold s.apply. Nothing else writes to
// Pebble until the lock is released.
func (s *Store) drainBufferLocked() error {
	if err := s.awaitDrained(); err != nil || !s.buffer.nonEmpty.Load() {
		return err
	}
	s.drainAsync(s.buffer.rotate())
	return s.awaitDrained()
}

// lockApply locks s.apply. It gives up if the state fails, because the current holder may then be
// blocked in Pebble forever.
func (s *Store) lockApply() error {
	select {
	case s.apply.Mutex <- struct{}{}:
		return nil
	case <-s.health.dead:
		return s.health.err()
	}
}

// writeToPebble commits the operations in b to Pebble, together with the resulting position. b must
// begin with space for a batch header. write returns b's memory for reuse, unless Pebble has
// retained it.
func (s *Store) writeToPebble(b []byte, g *applyBatch) ([]byte, error) {
	repr, n := b, g.n
	if len(b) <= max(maxRetainedBuffer, int(s.o.MemTableBytes/2)) { // else it enters no memtable
		repr, n = s.apply.sorter.Sort(b, g.n)
	}
	sorted := &repr[0] != &b[0]
	s.waste.RecordWrite(len(repr))
	s.pacer.RecordWrite(len(repr))
	for i := range g.counts.Each() {
		repr, n = appendSystemRowOp(repr, layout.CountRowOf(i), binary.BigEndian.AppendUint64(nil, uint64(g.keys[i]))), n+1
	}
	if g.nextChanged {
		repr, n = appendSystemRowOp(repr, layout.NextIDRow, binary.BigEndian.AppendUint64(nil, uint64(g.next))), n+1
	}
	version := stateVersion(g.formatV2, g.version)
	repr, n = appendSystemRowOp(repr, layout.PositionRow, layout.AppendPosition(nil, g.end, version)), n+1
	batch := new(pebble.Batch)
	binary.LittleEndian.PutUint64(repr, 0) // Pebble assigns the sequence number
	binary.LittleEndian.PutUint32(repr[8:], n)
	if err := batch.SetRepr(repr); err != nil {
		return b, err
	}
	if len(repr) >= int(s.o.MemTableBytes/largeDivisor) {
		// Pebble may queue a large batch next to the memtables and flush them all before the batch
		// is visible; see flush. The snapshot preserves the versions that are visible until then.
		snapshot := engineOf(s).db.NewSnapshot()
		defer snapshot.Close()
	}
	defer engineOf(s).tables.BeginCommit(repr[layout.BatchHeader:], g.end.LSN)()
	s.empty.BeginCommit(layout.SetKeys(repr[layout.BatchHeader:]))
	t := s.health.startStallTimer("commit", s.o.StallLimit)
	err := engineOf(s).db.Apply(batch, pebble.NoSync)
	s.empty.EndCommit()
	t.Stop()
	s.commits.Add(1)
	if batch.Len() <= layout.BatchHeader || cap(repr) > maxRetainedBuffer {
		// Pebble flushes a batch larger than half a memtable directly from this buffer, so the
		// buffer must not be reused.
		repr = nil
	}
	if sorted {
		s.apply.sorter.Buf = repr
		if cap(b) > maxRetainedBuffer {
			b = nil
		}
		return b, err
	}
	return repr, err
}

// appendSystemRowOp appends an operation on a system row.
func appendSystemRowOp(b []byte, row string, value []byte) []byte {
	b = append(b, layout.KindSet, byte(len(row)))
	b = append(b, row...)
	b = append(b, byte(len(value)))
	return append(b, value...)
}

// emitDigestMarks calls OnMark with a snapshot for each mark in the frame that was just applied.
func (s *Store) emitDigestMarks(at wal.Position, marks []string) error {
	if s.o.OnMark == nil {
		return nil
	}
	for _, id := range marks {
		sn, err := s.snapshot() // commits with marks bypass the write buffer
		if err != nil {
			return fmt.Errorf("mark %q at %s: %w", id, at, err)
		}
		s.o.OnMark(DigestMark{Position: at, ID: id, Snapshot: sn})
	}
	return nil
}
