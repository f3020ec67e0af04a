package kv

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"

	"repld/internal/kv/layout"
	"repld/internal/kv/nowait"
	"repld/internal/kv/tables"
)

// ErrWouldBlock matches every *Miss.
var ErrWouldBlock = nowait.ErrWouldBlock

const (
	// MaxRestarts is the number of restarts after which a record reads the disk under the sequencer
	// lock. Only a long chain of reads that depend on each other needs as many, or a record that
	// reads more than the caches hold.
	MaxRestarts = 32
	// speculateAfter is the number of restarts after which a Txn continues past a miss.
	speculateAfter = 2
	// fetchParallelism limits the concurrent reads of one Fetch.
	fetchParallelism = 16
	// Fetch reads rangeGrowth times as many rows as a scan had read, so that the restarts of a scan
	// are logarithmic in its length.
	rangeGrowth = 8
)

// Miss is the error of nonblocking reads that need the disk (R22). The caller discards what it has
// computed, calls Fetch where nobody else waits for it, and starts again. Fetch only fills caches
// of immutable files, so the writes in between have nothing to invalidate.
type Miss struct {
	s     *Store
	reads []missedRead
}

// missedRead is the first count rows of a range or, if count is 0, the row at rows.from.
type missedRead struct {
	rows     rowRange
	count    int
	byPebble bool // a row that the tables.Reader has left to Pebble
}

// Error implements error.
func (m *Miss) Error() string { return ErrWouldBlock.Error() }

// Unwrap returns ErrWouldBlock.
func (m *Miss) Unwrap() error { return ErrWouldBlock }

func (m *Miss) addRow(row []byte) *Miss {
	m.reads = append(m.reads, missedRead{rows: rowRange{from: bytes.Clone(row)}})
	return m
}

func (m *Miss) addPebbleRow(row []byte) *Miss {
	m.reads = append(m.reads, missedRead{rows: rowRange{from: bytes.Clone(row)}, byPebble: true})
	return m
}

func (m *Miss) addRange(rows rowRange, read int) *Miss {
	m.reads = append(m.reads, missedRead{rows: rows, count: rangeGrowth * (read + 1)})
	return m
}

// AddKey makes Fetch also read a key that will probably be needed.
func (m *Miss) AddKey(db int, key []byte) {
	mapping := m.s.mapping.Load()
	if mapping == nil || len(key) > MaxKeyBytes {
		return
	}
	row := layout.AppendKeyRow(nil, mapping[db], key)
	if m.s.tables.MayExist(row) && (len(m.reads) == 0 || !bytes.Equal(row, m.reads[0].rows.from)) {
		_ = m.addRow(row)
	}
}

// Len returns the number of reads that Fetch makes.
func (m *Miss) Len() int { return len(m.reads) }

// Fetch reads the missing data into memory, with several reads in flight. It returns false if a
// read failed; the same read in blocking mode then reports why.
func (m *Miss) Fetch() bool {
	if m.s.o.OnFetch != nil {
		m.s.o.OnFetch()
	}
	var next atomic.Int64
	var failed atomic.Bool
	work := func() {
		for i := next.Add(1); i <= int64(len(m.reads)) && !failed.Load(); i = next.Add(1) {
			if m.s.fetch(m.reads[i-1]) != nil {
				failed.Store(true)
			}
		}
	}
	var others sync.WaitGroup
	for range min(len(m.reads), fetchParallelism) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
	return !failed.Load()
}

func (s *Store) fetch(read missedRead) error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	if read.count == 0 {
		return s.fetchRow(read)
	}
	rows, err := s.blockingReader().openSource(read.rows)
	if err != nil {
		return err
	}
	for rows.calls < read.count && rows.next() {
	}
	return rows.close()
}

func (s *Store) fetchRow(read missedRead) error {
	if !read.byPebble && s.files.SeesPageCache() {
		if found, outcome := s.blockingReader().readTable(read.rows.from); outcome != tables.Unknown {
			return found.close()
		}
	}
	_, closer, err := seekRow(s.db, read.rows.from) // reads every block that Get reads
	if err != nil {
		return ignoreNotFound(err)
	}
	return closer.Close()
}

// BeginNonblocking makes the view's reads fail with a *Miss instead of waiting for the disk.
func (v *ReadView) BeginNonblocking() { v.nonblocking = true }

// EndNonblocking undoes BeginNonblocking. It returns nil if no read has missed.
func (v *ReadView) EndNonblocking() *Miss { return v.endNonblocking() }

// BeginNonblocking makes the reads of the Evaluator and its Txn nonblocking, until the Txn ends or
// EndNonblocking is called. restarts is how often the same work has missed before; from MaxRestarts
// on, reads block.
func (q *Evaluator) BeginNonblocking(restarts int) {
	q.reader.nonblocking, q.speculative = restarts < MaxRestarts, restarts >= speculateAfter
	if restarts >= MaxRestarts {
		q.s.blockingRecords.Add(1)
	}
}

// EndNonblocking undoes BeginNonblocking. It returns nil if no read has missed.
func (q *Evaluator) EndNonblocking() *Miss { return q.reader.endNonblocking() }

// BeginNonblocking is Evaluator.BeginNonblocking. The caller must check Missed before it uses any
// result of the Txn, including an error or a panic.
func (t *Txn) BeginNonblocking(restarts int) { t.q.BeginNonblocking(restarts) }

// Missed returns a *Miss if a read has missed, and otherwise nil. A record that has missed has no
// effects.
func (t *Txn) Missed() error {
	if m := t.q.reader.miss; m != nil {
		return t.fail(m)
	}
	return nil
}

// ForbidRestart makes the remaining reads blocking, before an action that an abort does not undo.
// If a read has missed already, it returns the *Miss, and the caller must not act.
func (t *Txn) ForbidRestart() error {
	t.q.reader.nonblocking = false
	return t.Missed()
}

// failRead is like fail, for the read of a key or an element. In a record that keeps missing, it
// returns nil for a miss, so that the row appears absent. The record is discarded in any case, but
// it first reveals the other rows that it needs, and one Fetch reads them all.
func (t *Txn) failRead(err error) error {
	if t.q.speculative && errors.Is(err, ErrWouldBlock) {
		return nil
	}
	return t.fail(err)
}
