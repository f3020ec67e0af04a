package kv

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/turn"
	"repld/internal/kv/cache"
	"repld/internal/kv/compactions"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Store is the open state of a group. Apply is for one goroutine; everything else may be called from any.
type Store struct {
	o      Options
	db     *pebble.DB
	gate   *gate
	health *health

	compactions *compactions.Scheduler
	orders      *orders
	watch       io.Closer // of the disk

	applied atomic.Pointer[wal.Position]
	keys    [layout.Spaces]atomic.Int64   // the rows 00 'n' at applied
	places  atomic.Pointer[layout.Places] // the row 00 'd' at applied; nil while that changes
	next    atomic.Uint64                 // the row 00 'i' at applied
	two     atomic.Bool                   // a record of KindEffects2 was applied
	records atomic.Uint64
	commits atomic.Uint64
	changes atomic.Uint64 // see ReadView.Changes
	reads   *cache.Reads
	views   sync.Pool // of *ReadView

	staged  *staging
	remains remains
	litter  litter
	clock   expiryClock
	scripts atomic.Pointer[wal.Position] // see View.ScriptsVersion

	apply struct { // held by who writes to Pebble, or has it written to
		turn.Mutex
		raw   []byte        // of the frame that is
		buf   []byte        // the batch being gathered
		order layout.Sorter // of who writes
	}
	closing struct {
		sync.Mutex
		done bool
		err  error
	}
}

// Open opens the state in o.Dir, creating it at the zero position if there is none. The state is at some position at
// which it once was, at or above every position that DurablyApplied has returned; the log must be applied from there.
func Open(o Options) (*Store, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	h := newHealth(o)
	c, orders := compactions.New(h.dead), newOrders()
	h.noRoom = func() { c.Rest(); orders.cramped() }
	disk, watch := h.watched(o.FS)
	db, err := openPebble(o, disk, h, c)
	if err != nil {
		_ = watch.Close() // never fails
		h.close()
		return nil, openError(o.FS, o.Dir, err)
	}
	s := &Store{o: o, db: db, watch: watch, compactions: c, orders: orders, gate: newGate(), health: h, reads: cache.NewReads(o.readBytes()), staged: newStaging(int(o.MemTableBytes / splitDivisor))}
	s.views.New = func() any { return &ReadView{s: s} }
	s.apply.Mutex = turn.New()
	if err := s.load(); err != nil {
		err = fmt.Errorf("open state %s: %w", o.Dir, err)
		if !h.isParked() {
			err = errors.Join(err, db.Close())
		}
		_ = watch.Close()
		h.close()
		return nil, err
	}
	return s, nil
}

// load reads what is kept in memory: the applied position, the numbers of keys, and where databases stand.
func (s *Store) load() error {
	sys, err := readSystem(s.db)
	if err != nil {
		return err
	}
	s.applied.Store(&sys.pos)
	s.scripts.Store(&sys.pos)
	for i, n := range sys.keys {
		s.keys[i].Store(n)
	}
	s.places.Store(&sys.places)
	s.next.Store(uint64(sys.next))
	s.two.Store(sys.two)
	return nil
}

// system is what the system rows say; all is zero in an empty state, but for the first id, which is 1, and the places of databases.
type system struct {
	pos    wal.Position
	keys   [layout.Spaces]int64
	places layout.Places
	next   ID
	two    bool
}

// total is the number of keys in all spaces.
func (sys *system) total() (n int64) {
	for _, keys := range sys.keys {
		n += keys
	}
	return n
}

func readSystem(r pebble.Reader) (sys system, err error) {
	sys.next = 1
	err = readRow(r, layout.PositionRow, func(b []byte) (err error) {
		sys.pos, err = layout.DecodePosition(b)
		sys.two = err == nil && b[0] == layout.PositionVersion2
		return err
	})
	if err == nil {
		sys.places, err = readPlaces(r)
	}
	for s := layout.Space(0); s < layout.Spaces && err == nil && (s == 0 || sys.two); s++ {
		sys.keys[s], err = readCount(r, s)
	}
	if err == nil {
		err = readRow(r, layout.NextIDRow, func(b []byte) (err error) { sys.next, err = layout.DecodeNextID(b); return err })
	}
	return sys, err
}

func readPlaces(r pebble.Reader) (p layout.Places, err error) {
	p = layout.OwnPlaces
	err = readRow(r, layout.PlacesRow, func(b []byte) (err error) { p, err = layout.DecodePlaces(b); return err })
	return p, err
}

func readCount(r pebble.Reader, s layout.Space) (n int64, err error) {
	err = readRow(r, layout.CountRowOf(s), func(b []byte) (err error) { n, err = layout.DecodeCount(b); return err })
	return n, err
}

func readRow(r pebble.Reader, row string, decode func([]byte) error) error {
	v, closer, err := r.Get([]byte(row))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return readError("read system row", err)
	}
	return errors.Join(decode(v), closer.Close())
}

// openPebble opens Pebble. When it is stopped on its way by a failed MANIFEST or directory, the call returns with the reason and Pebble stays as it is: the
// process should end.
func openPebble(o Options, disk vfs.FS, h *health, c *compactions.Scheduler) (*pebble.DB, error) {
	type opened struct {
		db  *pebble.DB
		err error
	}
	done := make(chan opened, 1)
	p := pebbleOptions(o, h)
	p.Experimental.CompactionScheduler = c
	ended := p.EventListener.FlushEnd
	p.EventListener.FlushEnd = func(i pebble.FlushInfo) {
		ended(i)
		if i.Err == nil {
			c.Flushed()
		}
	}
	p.FS = dirFS{disk, o.FS, h}
	go func() {
		db, err := pebble.Open(o.Dir, p)
		done <- opened{db, err}
	}()
	select {
	case r := <-done:
		return r.db, r.err
	case <-h.parked:
		return nil, fmt.Errorf("%w: %w", ErrParked, h.err())
	}
}

// stateFormat is raised by us alone, in a release whose predecessor reads it already: a state that has it once keeps it, and one step back has to stay possible. Pebble's newest rises with its releases.
const stateFormat = pebble.FormatValueSeparation

// pebbleOptions is what every way of opening a state shares.
func pebbleOptions(o Options, h *health) *pebble.Options {
	p := &pebble.Options{
		FS:                 o.FS,
		DisableWAL:         true, // the group's log is the source of truth
		FormatMajorVersion: stateFormat,
		Logger:             pebbleLogger{h},
		EventListener:      h.listener(),
		// Pebble takes memtables (the one in use and one to use again, and those that wait) out of its cache.
		CacheSize:    o.CacheBytes - o.readBytes() + 2*o.MemTableBytes,
		MemTableSize: uint64(o.MemTableBytes),
		// Memtables that wait for their flush hold writers back before memory runs out.
		MemTableStopWritesThreshold: o.MemTables,
		// Compaction that lags costs reads; stopping writes for it would look like a dead disk (StallLimit).
		L0CompactionThreshold: 2 * compactions.Shallow,
		L0StopWritesThreshold: 1000,
		LBaseMaxBytes:         1 << 30,
		MaxOpenFiles:          o.OpenFiles,
	}
	p.CompactionConcurrencyRange = func() (int, int) { return 1, 2 }
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return p
}

// Applied is the position up to which the state holds the log's effects. It costs one atomic load.
func (s *Store) Applied() wal.Position { return *s.applied.Load() }

// NewRecords reports whether a record of KindEffects2 was applied.
func (s *Store) NewRecords() bool { return s.two.Load() }

// Err is the reason given to OnFatal, nil while all is well.
func (s *Store) Err() error { return s.health.err() }

// enter admits a call: not after Close, and not after a failure.
func (s *Store) enter() error {
	if err := s.health.err(); err != nil {
		return err
	}
	if !s.gate.enter() {
		return ErrClosed
	}
	return nil
}

// Close closes the state after waiting for its readers (ErrBusy when they outlast four times the StallLimit; it may be
// called again). What was applied but not flushed is lost from the files and comes back from the log: call Flush before
// for a quick start. After a failure it may leave Pebble open, because Pebble would not return; the process should end.
func (s *Store) Close() error {
	s.closing.Lock()
	defer s.closing.Unlock()
	if s.closing.done {
		return s.closing.err
	}
	limit := 4 * s.o.StallLimit
	if s.health.err() != nil {
		limit = s.o.StallLimit
	}
	if n := s.gate.close(limit); n > 0 {
		return errors.Join(fmt.Errorf("close state: %w: %d users", ErrBusy, n), s.health.err())
	}
	s.closing.done = true
	if s.health.isParked() {
		s.closing.err = fmt.Errorf("%w: %w", ErrParked, s.health.err())
	} else {
		s.closing.err = s.closePebble()
	}
	_ = s.watch.Close()
	s.health.close()
	return s.closing.err
}

func (s *Store) closePebble() error {
	t := s.health.guard("close", 4*s.o.StallLimit)
	defer t.Stop()
	s.compactions.Unregister()
	s.health.closing.Store(true)
	s.orders.end()
	if err := s.db.Close(); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	return nil
}
