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
//	u8    1 if the rows reach the end of the range
//	rows  uvarint key length · uvarint value length · key · value
//
// A result is valid until its collection changes. The first scan stores one without rows, so rows
// are only copied for a range that is read twice between two writes.
type cachedScan struct {
	r      *stateReader
	rows   rowRange
	key    []byte // in the read cache
	result []byte
	at     int // offset of the next row in result

	rowKey, rowValue []byte

	rest  *RowIterator // the rows after the cached ones; nil until they are needed
	full  bool         // a row did not fit in result
	grown bool         // result has changed
}

const (
	scanCompleteAt = 8
	scanHeadBytes  = scanCompleteAt + 1
	// maxCachedScanBytes bounds what a scan copies, although it may need only the first row.
	maxCachedScanBytes = 32 << 10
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
	c.r, c.rows, c.at = r, rows, scanHeadBytes
	c.key = appendScanKey(c.key[:0], rows)
	var known bool
	c.result, _, known = s.readCache.Get(c.key, c.result[:0])
	if known && !s.changes.changed(rows.from, binary.LittleEndian.Uint64(c.result)) {
		return c, true
	}
	c.result = append(binary.LittleEndian.AppendUint64(c.result[:0], s.changes.version()), 0)
	c.grown = r.mayCache(rows.from)
	return c, false
}

func appendScanKey(b []byte, rows rowRange) []byte {
	head := 2 * uint64(len(rows.from))
	if rows.reverse {
		head++
	}
	b = binary.AppendUvarint(append(b, cache.ScanKeyPrefix), head)
	return append(append(b, rows.from...), rows.to...)
}

func (c *cachedScan) next() bool {
	if c.at < len(c.result) {
		b := c.result[c.at:]
		keyLen, n := binary.Uvarint(b)
		valueLen, m := binary.Uvarint(b[n:])
		b = b[n+m:]
		c.rowKey = b[:keyLen:keyLen]
		c.rowValue = b[keyLen:][:valueLen:valueLen]
		c.at += n + m + int(keyLen+valueLen)
		return true
	}
	if c.result[scanCompleteAt] == 1 {
		return false
	}
	if c.rest == nil {
		c.resume()
	}
	if !c.rest.Next() {
		if c.rest.err == nil && !c.full {
			c.result[scanCompleteAt], c.grown = 1, true
		}
		return false
	}
	c.rowKey, c.rowValue = c.rest.key, c.rest.value
	c.keepRow()
	return true
}

// resume opens the state after the last cached row. If the collection has changed meanwhile, a view
// reports a conflict, and a Txn has the same changes in its overlay.
func (c *cachedScan) resume() {
	rows := c.rows
	switch {
	case c.rowKey == nil:
	case rows.reverse:
		rows.to = slices.Clone(c.rowKey)
	default:
		rows.from = slices.Concat(c.rowKey, []byte{0})
	}
	c.rest = &RowIterator{reverse: rows.reverse}
	c.rest.addState(c.r, rows)
}

func (c *cachedScan) keepRow() {
	c.full = c.full || len(c.result)+len(c.rowKey)+len(c.rowValue) > maxCachedScanBytes
	if c.full {
		return
	}
	b := binary.AppendUvarint(c.result, uint64(len(c.rowKey)))
	b = binary.AppendUvarint(b, uint64(len(c.rowValue)))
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
