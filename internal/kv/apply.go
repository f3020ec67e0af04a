package kv

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/bulk"
	"repld/internal/base/procs"
	"repld/internal/kv/layout"
	"repld/wal"
)

const (
	// splitDivisor bounds a gathered batch to this part of a memtable: a batch above half of one is kept
	// by Pebble until it is flushed, and its operations cost a memtable more than their bytes.
	splitDivisor = 8
	// largeDivisor: a batch of this part of a memtable may be one that Pebble keeps: there an operation of a few bytes takes two hundred.
	largeDivisor = 128
	// keepBuffer is the largest batch buffer that is kept for the next call.
	keepBuffer = 8 << 20
)

// gathered is what one Pebble commit will hold.
type gathered struct {
	n      uint32 // operations
	end    wal.Position
	keys   [layout.Spaces]int64
	counts layout.SpaceSet // whose numbers of keys were set
	places *layout.Places  // nil: as before
	next   ID
	nexts  bool
	two    bool // a record of KindEffects2 was there
	clears bool
	swept  []ID
	marks  []string
	recs   uint64

	dropsScripts bool
}

// Apply applies committed frames in order, in one step (in several, each at a frame's end, after a frame with
// marks and when the frames are large). Frames at or below Applied are skipped; a frame that does not continue it is ErrGap or ErrDiverged
// and a malformed record ErrBadEffects: then nothing of that frame and of those behind it is applied. On return the
// effects are visible, not durable: DurablyApplied tells. After OnFatal a call may never return.
func (s *Store) Apply(frames []*wal.Frame) error {
	if err := s.enter(); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer s.gate.leave()
	if err := s.lockApply(); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer s.apply.Unlock()

	g := gathered{end: s.Applied(), keys: s.counts(), next: ID(s.next.Load()), two: s.two.Load()}
	s.apply.buf = append(s.apply.buf[:0], make([]byte, layout.BatchHeader)...)
	for _, f := range frames {
		skip, err := follows(g.end, f)
		if skip {
			continue
		}
		size := len(s.apply.buf)
		was := g
		if err == nil {
			err = s.gather(&g, f)
		}
		if err != nil {
			// The frames before the bad one are whole: they are applied, whatever becomes of this one.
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

// follows decides whether f is next after the position at, or was applied before.
func follows(at wal.Position, f *wal.Frame) (skip bool, err error) {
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

// gather appends f's operations to the batch.
func (s *Store) gather(g *gathered, f *wal.Frame) error {
	defer bulk.Begin(int(f.Raw))()
	err := f.EachIn(&s.apply.raw, func(r wal.Record) error {
		g.recs++
		switch r.Kind {
		case wal.KindEffects, wal.KindEffects2:
			p, err := layout.Parse(r.Kind, r.Payload)
			if err != nil {
				return fmt.Errorf("record %d: %w", r.LSN, err)
			}
			s.apply.buf = bulk.Append(s.apply.buf, p.Ops)
			g.n += p.N
			g.clears = g.clears || p.Clears
			g.swept = append(g.swept, p.Swept...)
			if p.Counts {
				g.count(0, p.Count)
			}
			for _, c := range p.Others {
				g.count(c.Space, c.Keys)
			}
			if p.Places != nil {
				g.places = p.Places
			}
			if p.Nexts {
				g.next, g.nexts = p.Next, true
			}
			g.two = g.two || p.Two
			g.dropsScripts = g.dropsScripts || p.DropsScripts
		case wal.KindEpochStart:
		case wal.KindMark:
			g.marks = append(g.marks, string(r.Payload))
		default:
			return fmt.Errorf("record %d: %w: %v", r.LSN, ErrVersion, r.Kind)
		}
		return nil
	})
	if cap(s.apply.raw) > keepBuffer {
		s.apply.raw = nil
	}
	if err != nil {
		return fmt.Errorf("frame at %d: %w", f.First, err)
	}
	g.end = f.End()
	return nil
}

func (g *gathered) count(s layout.Space, keys int64) {
	g.keys[s] = keys
	g.counts |= 1 << s
}

// commit makes what was gathered visible, together with the position, and starts the next.
func (s *Store) commit(g *gathered) error {
	if g.end == s.Applied() {
		return nil
	}
	ops := s.apply.buf[layout.BatchHeader:]
	places := s.places.Load()
	if g.places != nil {
		s.places.Store(nil) // readers wait: they must not look for a key where it stands no more, or not yet
	}
	var err error
	if s.staged.takes(ops, g) {
		err = s.stage(ops, g)
	} else if err = s.settleLocked(); err == nil {
		s.begin(ops, false)
		s.apply.buf, err = s.write(s.apply.buf, g)
		s.end()
	}
	s.apply.buf = append(s.apply.buf[:0], make([]byte, layout.BatchHeader)...)
	if err != nil {
		s.places.Store(places)
		return fmt.Errorf("apply up to %s: %w", g.end, err)
	}
	end := g.end
	for i := range g.counts.Each() {
		s.keys[i].Store(g.keys[i])
	}
	s.places.Store(cmp.Or(g.places, places))
	s.next.Store(uint64(g.next))
	s.two.Store(g.two)
	if g.dropsScripts {
		s.scripts.Store(&end)
	}
	s.applied.Store(&end)
	s.records.Add(g.recs)
	s.remains.add(g.swept)
	err = s.emit(end, g.marks)
	*g = gathered{end: end, keys: g.keys, next: g.next, two: g.two}
	return err
}

// stage makes ops visible without Pebble.
func (s *Store) stage(ops []byte, g *gathered) error {
	if s.staged.full(ops, g.n) {
		if err := s.awaitDrained(); err != nil {
			return err
		}
		s.drainAside(s.staged.turnOver())
	}
	s.begin(ops, true)
	s.staged.add(ops, g)
	s.end()
	return nil
}

// begin is called before ops become visible, surely or if all goes well, and end after it. Both count, so that readers of several keys notice.
func (s *Store) begin(ops []byte, sure bool) {
	s.changes.Add(1)
	s.reads.Begin(ops, sure)
}

func (s *Store) end() {
	s.reads.End()
	s.changes.Add(1)
}

// drainAside drains a stage without having the caller wait.
func (s *Store) drainAside(st *stage) {
	if !s.gate.enter() { // the state is being closed
		s.drain(st)
		return
	}
	go func() {
		defer s.gate.leave()
		defer procs.Busy()()
		s.drain(st)
	}()
}

// drain makes a stage part of Pebble.
func (s *Store) drain(st *stage) {
	buf, err := s.write(st.buf, &st.after)
	if err != nil {
		s.health.fatal(fmt.Errorf("apply up to %s: %w", st.after.end, err))
		return // what is visible stays
	}
	s.staged.empty(buf)
}

// awaitDrained waits until no stage drains. apply is held, so none begins to.
func (s *Store) awaitDrained() error {
	if err := s.health.err(); err != nil || s.staged.drained == nil {
		return err
	}
	select {
	case <-s.staged.drained:
		return nil
	case <-s.health.dead:
		return s.health.err()
	}
}

// Settle does ahead what a walk over a range or a snapshot would wait for: Pebble takes what is visible and not there yet.
func (s *Store) Settle() error { return s.settle() }

// settle returns once Pebble holds all that is visible now; later effects may be there too, but only whole commits. Others apply meanwhile. It ends when the state fails, however long Pebble takes (R12):
// callers hold locks.
func (s *Store) settle() error {
	for turn := uint64(0); s.staged.some.Load(); {
		drained, err := s.settling(&turn)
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

// settling takes the next step of settle and returns what to wait for, nil if the stage that filled at the first call, whose turn is noted then, is in Pebble.
func (s *Store) settling(turn *uint64) (<-chan struct{}, error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.gate.leave()
	if err := s.lockApply(); err != nil {
		return nil, err
	}
	defer s.apply.Unlock()
	g := s.staged
	if *turn == 0 {
		*turn = g.turns + 1
	}
	switch {
	case g.turns > *turn:
		return nil, nil
	case g.draining():
	case g.turns == *turn || !s.staged.some.Load():
		return nil, nil
	default:
		s.drainAside(g.turnOver())
	}
	return g.drained, nil
}

// settleLocked is settle for who holds apply: until it is released Pebble is not written to.
func (s *Store) settleLocked() error {
	if err := s.awaitDrained(); err != nil || !s.staged.some.Load() {
		return err
	}
	s.drainAside(s.staged.turnOver())
	return s.awaitDrained()
}

// lockApply locks apply, unless the state fails before: who holds it may wait for Pebble for ever then.
func (s *Store) lockApply() error {
	select {
	case s.apply.Mutex <- struct{}{}:
		return nil
	case <-s.health.dead:
		return s.health.err()
	}
}

// write has Pebble commit operations, which stand in b behind room for a batch's header, together with the position after them. It returns b's memory, unless that is Pebble's now.
func (s *Store) write(b []byte, g *gathered) ([]byte, error) {
	repr, n := s.apply.order.Sort(b, g.n)
	sorted := &repr[0] != &b[0]
	for i := range g.counts.Each() {
		repr, n = appendSet(repr, layout.CountRowOf(i), binary.BigEndian.AppendUint64(nil, uint64(g.keys[i]))), n+1
	}
	if g.nexts {
		repr, n = appendSet(repr, layout.NextIDRow, binary.BigEndian.AppendUint64(nil, uint64(g.next))), n+1
	}
	version := byte(layout.PositionVersion)
	if g.two {
		version = layout.PositionVersion2
	}
	repr, n = appendSet(repr, layout.PositionRow, layout.AppendPosition(nil, g.end, version)), n+1
	batch := new(pebble.Batch)
	binary.LittleEndian.PutUint64(repr, 0) // the sequence number, which Pebble gives
	binary.LittleEndian.PutUint32(repr[8:], n)
	if err := batch.SetRepr(repr); err != nil {
		return b, err
	}
	if len(repr) >= int(s.o.MemTableBytes/largeDivisor) {
		// Pebble may put it beside the memtables and flush it, and them, before it is visible: see flush. The snapshot keeps what is.
		defer s.db.NewSnapshot().Close()
	}
	t := s.health.guard("commit", s.o.StallLimit)
	err := s.db.Apply(batch, pebble.NoSync)
	t.Stop()
	s.commits.Add(1)
	if batch.Len() <= layout.BatchHeader || cap(repr) > keepBuffer {
		// A batch above half a memtable is flushed from our buffer: it is Pebble's now.
		repr = nil
	}
	if sorted {
		s.apply.order.Buf = repr
		return b, err
	}
	return repr, err
}

// appendSet appends an operation on a system row.
func appendSet(b []byte, row string, value []byte) []byte {
	b = append(b, layout.KindSet, byte(len(row)))
	b = append(b, row...)
	b = append(b, byte(len(value)))
	return append(b, value...)
}

// emit hands a snapshot to OnMark for each mark of the frame that was just applied.
func (s *Store) emit(at wal.Position, marks []string) error {
	if s.o.OnMark == nil {
		return nil
	}
	for _, id := range marks {
		sn, err := s.snapshot() // a commit with marks is in Pebble
		if err != nil {
			return fmt.Errorf("mark %q at %s: %w", id, at, err)
		}
		s.o.OnMark(Mark{Position: at, ID: id, Snapshot: sn})
	}
	return nil
}
