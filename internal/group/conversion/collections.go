package conversion

import (
	"errors"
	"fmt"

	"repld/internal/kv"
)

const (
	rowsPerRecord = 1000
	lookupRows    = 20 // the cost of finding a collection and its key, in rows
)

// convertFunc continues the conversion of one key. It reads about limit rows, and fewer only if the
// key is done.
type convertFunc func(t *kv.Txn, key []byte, limit int) (rows int, err error)

// collections converts each collection, in the order of their IDs.
//
// The stored cursor stays at the first collection that cannot be converted, so that the next active
// tries it too. The later ones are converted meanwhile, with a cursor in memory.
type collections struct {
	convert convertFunc
	failed  map[kv.ID]bool
	ahead   kv.ID // the cursor in memory
}

// collectionError is the failure to convert one collection.
type collectionError struct {
	id  kv.ID
	err error
}

func (e *collectionError) Error() string { return fmt.Sprintf("collection %d: %v", e.id, e.err) }
func (e *collectionError) Unwrap() error { return e.err }

// advanceResult is the position after a record.
type advanceResult struct {
	stored kv.IDRange
	ahead  kv.ID // 0 unless the stored cursor is at a failed collection
}

// advance evaluates one bounded record. It writes nothing if no work is pending. Pass its results
// to finish once the record is written or has failed.
func (c *collections) advance(t *kv.Txn) (advanceResult, error) {
	stored, err := t.Unconverted()
	if err != nil || stored.Empty() {
		return advanceResult{}, err
	}
	r, blocked := stored, c.failed[stored.Next]
	if blocked {
		r.Next = max(r.Next, c.ahead)
	}
	for left := rowsPerRecord; left > 0 && !r.Empty(); r.Next++ {
		if r.Next, err = t.FirstID(r); err != nil {
			return advanceResult{}, err
		}
		if r.Empty() || c.failed[r.Next] && !blocked {
			break
		}
		rows, err := c.convertID(t, r.Next, left)
		if err != nil {
			return advanceResult{}, err
		}
		if rows >= left {
			break
		}
		left -= rows + lookupRows
	}
	if blocked {
		return advanceResult{stored, r.Next}, nil
	}
	return advanceResult{stored: r}, t.SetUnconverted(r)
}

func (c *collections) convertID(t *kv.Txn, id kv.ID, limit int) (rows int, err error) {
	if c.failed[id] {
		return 0, nil
	}
	db, key, err := t.SelectOwner(id)
	if err == nil && db != kv.NoDatabase {
		rows, err = c.convert(t, key, limit)
	}
	if err != nil {
		return 0, &collectionError{id, err}
	}
	return rows, nil
}

// finish reports whether another record can make progress. If only failed collections are left, it
// returns false, and the next record tries the first of them again.
func (c *collections) finish(r advanceResult, err error) (more bool) {
	if failure, ok := errors.AsType[*collectionError](err); ok {
		if c.failed == nil {
			c.failed = map[kv.ID]bool{}
		}
		c.failed[failure.id] = true
		return true
	}
	switch {
	case err != nil:
		return false
	case r.stored.Empty():
		c.failed, c.ahead = nil, 0
		return false
	}
	if c.ahead = max(c.ahead, r.ahead); r.ahead >= r.stored.End {
		delete(c.failed, r.stored.Next)
		return false
	}
	return true
}
