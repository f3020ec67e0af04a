package kv

import (
	"encoding/binary"
	"slices"
	"sync"

	"repld/internal/kv/cache"
)

// cachedScan is a rowSource for the applied rows of a collection. It replays what the read cache
// has of an earlier scan with the same bounds. If more rows are needed, it reads them from the
// state, and adds them to the cached result:
//
//	u64   version of the changeTable from before the rows were read
//	u8    scanPartial, scanComplete or scanContinued
//	rows  u16 key length · u16 value length · key · value
//
// A result is valid until its collection changes. The first scan stores one without rows, so rows
// are only copied for a range that is read twice between two writes. A full result is continued by
// that of the rest of the range.
type cachedScan struct {
	r      *stateReader
	rows   rowRange
	key    []byte // in the read cache
	result []byte
	at     int // offset of the next row in result

	rowKey, rowValue []byte
	continuations    int

	rest  *RowIterator // the rows after the cached ones; nil until they are needed
	full  bool         // a row did not fit in result
	grown bool         // result has changed
}

const (
	scanStateAt      = 8
	scanHeadBytes    = scanStateAt + 1
	scanRowHeadBytes = 4
	// maxCachedScanBytes bounds what a scan copies, although it may need only the first row.
	maxCachedScanBytes = 32 << 10
	// maxContinuations bounds what one scan takes of the cache.
	maxContinuations = 7
)

// What follows the rows of a result.
const (
	scanPartial   = iota // unknown
	scanComplete         // the end of the range
	scanContinued        // a row that did not fit
)

var cachedScanPool = sync.Pool{New: func() any { return new(cachedScan) }}

// openCachedScan returns nil for a scan that is never cached. Unless repeated is true, c is not a
// source, and closing it only notes the scan.
func (r *stateReader) openCachedScan(rows rowRange) (c *cachedScan, repeated bool) {
	s := r.s
	if r.snap != nil || s.readCache == nil || rows.collection() == 0 {
		return nil, false
	}
	c = cachedScanPool.Get().(*cachedScan)
	c.r = r
	return c, c.load(rows)
}

// load starts on the result for a range, and reports whether the cache had a valid one.
func (c *cachedScan) load(rows rowRange) bool {
	r, s := c.r, c.r.s
	c.rows, c.at, c.rowKey = rows, scanHeadBytes, nil
	c.key = appendScanKey(c.key[:0], rows)
	var known bool
	c.result, _, known = s.readCache.Get(c.key, c.result[:0])
	if known && !s.changes.changed(rows.from, binary.LittleEndian.Uint64(c.result)) {
		return true
	}
	c.result = append(binary.LittleEndian.AppendUint64(c.result[:0], s.changes.version()), scanPartial)
	c.grown = r.mayCache(rows.from)
	return false
}

func appendScanKey(b []byte, rows rowRange) []byte {
	head := 2 * uint64(len(rows.from))
	if rows.reverse {
		head++
	}
	b = binary.AppendUvarint(append(b, cache.ScanKeyPrefix), head)
	return append(append(b, rows.from...), rows.to...)
}

// nextCached advances to the next row of the result, if there is one.
func (c *cachedScan) nextCached() bool {
	b := c.result[c.at:]
	if len(b) == 0 {
		return false
	}
	keyLen, valueLen := int(binary.LittleEndian.Uint16(b)), int(binary.LittleEndian.Uint16(b[2:]))
	b = b[scanRowHeadBytes:]
	c.rowKey = b[:keyLen:keyLen]
	c.rowValue = b[keyLen:][:valueLen:valueLen]
	c.at += scanRowHeadBytes + keyLen + valueLen
	return true
}

func (c *cachedScan) next() bool {
	if c.nextCached() {
		return true
	}
	switch state := c.result[scanStateAt]; {
	case state == scanComplete:
		return false
	case c.rest != nil:
	case state == scanContinued && c.continuations < maxContinuations:
		c.continuations++
		c.full = !c.load(c.remaining()) && !c.grown
		c.r.validate(c.rows.from)
		return c.next()
	default:
		c.full = c.full || state == scanContinued
		c.rest = &RowIterator{reverse: c.rows.reverse}
		c.rest.addState(c.r, c.remaining())
	}
	if !c.rest.Next() {
		if c.rest.err == nil && !c.full {
			c.result[scanStateAt], c.grown = scanComplete, true
		}
		return false
	}
	c.rowKey, c.rowValue = c.rest.key, c.rest.value
	c.keepRow()
	return true
}

// remaining returns the range after the last cached row. If the collection changes before that is
// opened, a view reports a conflict, and a Txn has the same changes in its overlay.
func (c *cachedScan) remaining() rowRange {
	rows := c.rows
	switch {
	case c.rowKey == nil:
	case rows.reverse:
		rows.to = slices.Clone(c.rowKey)
	default:
		rows.from = slices.Concat(c.rowKey, []byte{0})
	}
	return rows
}

func (c *cachedScan) keepRow() {
	if c.full {
		return
	}
	if c.full = len(c.result)+len(c.rowKey)+len(c.rowValue) > maxCachedScanBytes; c.full {
		if len(c.result) > scanHeadBytes {
			c.result[scanStateAt], c.grown = scanContinued, true
		}
		return
	}
	b := binary.LittleEndian.AppendUint16(c.result, uint16(len(c.rowKey)))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(c.rowValue)))
	c.result = append(append(b, c.rowKey...), c.rowValue...)
	c.at, c.grown = len(c.result), true
}

func (c *cachedScan) row() (key, value []byte, deleted bool) { return c.rowKey, c.rowValue, false }

func (c *cachedScan) failure() error {
	if c.rest == nil {
		return nil
	}
	return c.rest.err
}

// close stores the result with its first version, so it is invalid if it mixes two states.
func (c *cachedScan) close() (err error) {
	if c.rest != nil {
		err = c.rest.Close()
	}
	if c.grown && err == nil && c.r.miss == nil { // a restart is not a second read
		c.r.s.readCache.PutScan(c.key, c.result)
	}
	*c = cachedScan{key: c.key, result: c.result}
	cachedScanPool.Put(c)
	return err
}
