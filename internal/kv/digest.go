package kv

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/maxprocs"
	"repld/internal/base/ratelimit"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Snapshot is a read-only view of the state at one position, unaffected by later calls to Apply.
// Old versions of rows stay on disk until it is closed.
type Snapshot struct {
	s    *Store
	sn   pinnedState
	pos  wal.Position
	busy func() bool // see ThrottleWhile

	reportShare  func(float64) // may be nil
	inconsistent []Inconsistency
}

// Snapshot takes a snapshot of the applied state. It must be closed before the store is.
func (s *Store) Snapshot() (*Snapshot, error) {
	if err := s.acquire(); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	defer s.release()
	if err := s.drainBuffer(); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return s.snapshot()
}

// snapshot takes a snapshot of Pebble without draining the write buffer.
func (s *Store) snapshot() (*Snapshot, error) {
	if err := s.acquire(); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	sn := engineOf(s).db.NewSnapshot()
	sys, err := readSystemState(sn)
	if err != nil {
		err = errors.Join(fmt.Errorf("snapshot: %w", err), sn.Close())
		s.release()
		return nil, err
	}
	return &Snapshot{s: s, sn: sn, pos: sys.pos}, nil
}

// ThrottleWhile throttles digests that have no explicit rate. While busy returns true, they use
// 1/yieldShare of one core, but never read slower than YieldFloor. busy is called every few
// milliseconds. ThrottleWhile must be called before the first digest.
func (sn *Snapshot) ThrottleWhile(busy func() bool) { sn.busy = busy }

const (
	yieldShare = 20
	// YieldFloor is the minimum rate of a throttled digest in bytes per second. It ensures that the
	// digest finishes under any load (R12).
	YieldFloor = 4 << 20
)

// Position returns the exact position of the snapshot.
func (sn *Snapshot) Position() wal.Position { return sn.pos }

// Close releases the snapshot. A second call does nothing.
func (sn *Snapshot) Close() error {
	if sn.sn == nil {
		return nil
	}
	err := sn.sn.Close()
	sn.sn = nil
	sn.s.release()
	return err
}

// Digest is a checksum of all rows of a state except the applied position. States with equal rows
// have equal digests, regardless of their file layout.
type Digest struct {
	Position wal.Position `json:"position"`
	// Hash is the xxhash64 of all rows in key order, each encoded as uvarint length · key · uvarint
	// length · value.
	Hash  wal.Hash `json:"hash"`
	Rows  int64    `json:"rows"`
	Bytes int64    `json:"bytes"` // total size of keys and values
}

// Digest computes the digest of the snapshot, reading at most rate bytes per second (0 means no
// limit). It stops early if ctx is done.
func (sn *Snapshot) Digest(ctx context.Context, rate int64) (Digest, error) {
	if sn.sn == nil {
		return Digest{}, fmt.Errorf("digest: %w", ErrClosed)
	}
	d := newDigester(ctx, rate, sn.busy)
	add := withRowProgress(engineOf(sn.s).db, sn.reportShare, d.add)
	if err := walkRows(snapshotOf(sn.sn), add); err != nil {
		return Digest{}, fmt.Errorf("digest at %s: %w", sn.pos, err)
	}
	return d.sum(sn.pos), nil
}

// walkRows calls fn for each row in order, until it returns an error.
func walkRows(r pebble.Reader, fn func(key, value []byte) error) error {
	return walkBounded(r, nil, fn)
}

// bytesPerIterator is how much a scan reads before it opens a new iterator. Unlike a snapshot, an
// iterator pins the memtables and files that existed when it was opened. With a single iterator
// under heavy writes, a 1.5 GB state grew to 2.5 GB on disk.
const bytesPerIterator = 4 << 20

// walkBounded is like walkRows, limited to the bounds in o. r must not change: it is a snapshot, or
// a state without writers.
func walkBounded(r pebble.Reader, o *pebble.IterOptions, fn func(key, value []byte) error) error {
	defer maxprocs.BeginLong()()
	var from []byte // start of the next iterator; nil after the last one
	for begun := false; !begun || from != nil; begun = true {
		it, err := r.NewIter(o)
		if err != nil {
			return readError("walk rows", err)
		}
		from, err = walkOneIterator(it, from, fn)
		if closed := it.Close(); closed != nil {
			err = errors.Join(err, readError("walk rows", closed))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// walkOneIterator reads about bytesPerIterator bytes, starting at from (nil for the first row). It
// returns the key at which to resume, or nil after the last row.
func walkOneIterator(it *pebble.Iterator, from []byte, fn func(key, value []byte) error) ([]byte, error) {
	ok, read := false, 0
	if from == nil {
		ok = it.First()
	} else {
		ok = it.SeekGE(from)
	}
	for ; ok; ok = it.Next() {
		if read >= bytesPerIterator {
			return bytes.Clone(it.Key()), nil
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, readError("walk rows", err)
		}
		if err := fn(it.Key(), v); err != nil {
			return nil, err
		}
		read += len(it.Key()) + len(v)
	}
	return nil, nil
}

// digester hashes rows at a limited rate.
type digester struct {
	ctx       context.Context
	limiter   *ratelimit.Limiter
	charged   int64       // part of bytes that limiter has seen
	nextCheck int64       // byte count at which to check the context and the rate again
	busy      func() bool // reports whether to yield the CPU; may be nil
	stepStart time.Time   // when the current step began
	hash      *xxhash.Digest
	rows      int64
	bytes     int64
	num       [binary.MaxVarintLen64]byte
}

// digestStep is the number of bytes between checks of the context and the rate.
const digestStep = 64 << 10

func newDigester(ctx context.Context, rate int64, busy func() bool) *digester {
	return &digester{ctx: ctx, limiter: ratelimit.New(rate, ratelimit.NoBurstLimit), stepStart: time.Now(), busy: busy, hash: xxhash.New()}
}

func (d *digester) add(key, value []byte) error {
	if string(key) == layout.PositionRow {
		return nil
	}
	d.hashWithLength(key)
	d.hashWithLength(value)
	return d.count(key, value)
}

// count accounts for a row that was read, and waits if the rate requires it.
func (d *digester) count(key, value []byte) error {
	d.rows++
	d.bytes += int64(len(key) + len(value))
	if d.bytes < d.nextCheck {
		return nil
	}
	d.nextCheck = d.bytes + digestStep
	return d.throttle()
}

// hashWithLength hashes b with a length prefix, which keeps row boundaries unambiguous. Writing to
// a hash cannot fail.
func (d *digester) hashWithLength(b []byte) {
	_, _ = d.hash.Write(d.num[:binary.PutUvarint(d.num[:], uint64(len(b)))])
	_, _ = d.hash.Write(b)
}

func (d *digester) throttle() error {
	if err := d.ctx.Err(); err != nil {
		return err
	}
	var wait time.Duration
	step := d.bytes - d.charged
	d.charged = d.bytes // also without a rate, because one may be set later
	switch {
	case d.limiter.Limited():
		wait = d.limiter.Take(int(step))
	case d.busy != nil && d.busy():
		wait = throttleDelay(time.Since(d.stepStart))
	}
	if wait <= 0 {
		d.stepStart = time.Now()
		return nil
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		d.stepStart = time.Now()
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

// throttleDelay returns how long to sleep after a step of the given duration.
func throttleDelay(worked time.Duration) time.Duration {
	return min((yieldShare-1)*worked, floorStep-min(worked, floorStep))
}

// floorStep is the duration of one step, including its sleep, at the rate YieldFloor.
const floorStep = digestStep * time.Second / YieldFloor

func (d *digester) sum(pos wal.Position) Digest {
	return Digest{Position: pos, Hash: wal.Hash(d.hash.Sum64()), Rows: d.rows, Bytes: d.bytes}
}
