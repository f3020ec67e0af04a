package verify

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv/layout"
)

// IndexChecker checks that every row is well formed, and that the key counts and the expiry indexes
// match the keys.
type IndexChecker struct {
	// Report is called for each problem.
	Report func(format string, args ...any)
	// Keys and Expiring count the keys so far, and those with a TTL.
	Keys, Expiring int64

	keys     [layout.Keyspaces]int64
	keysSum  uint64 // sum of expiryHash over the keys
	indexSum uint64 // sum of expiryHash over the expiry index
	indexed  int64
	ids      int64  // number of stored results
	idRows   int64  // number of rows in the result expiry index
	idSum    uint64 // sum of expiryHash over the results
	idIndex  uint64 // sum of expiryHash over the result expiry index
	fields   fieldTTLChecker
}

// Add checks the next row.
func (c *IndexChecker) Add(key, value []byte) {
	switch layout.RowClass(key[0]) {
	case layout.RowSystem:
		if s := string(key); s != layout.PositionRow && s != layout.MappingRow && s != layout.NextIDRow && (!strings.HasPrefix(s, layout.CountRow) || len(s) > len(layout.CountRow)+1) {
			c.Report("unknown system row %q", key)
		}
	case layout.RowKey, layout.RowOtherKey:
		if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckV2(); err != nil {
			c.Report("row %q: %v", key, err)
			return
		}
		e, _ := layout.DecodeMeta(value) // validated above
		s, _ := layout.SplitKeyRow(key)
		c.keys[s]++
		c.Keys++
		if e.ExpireAt != 0 {
			c.Expiring++
			c.keysSum += expiryHash(e.ExpireAt, key)
		}
		c.fields.addMeta(key, e)
	case layout.RowExpiry, layout.RowOtherExpiry:
		if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckV2(); err != nil {
			c.Report("row %q: %v", key, err)
			return
		}
		at, name := layout.SplitExpiryRow(key)
		c.indexed++
		c.indexSum += expiryHash(at, layout.MetaRowForExpiry(layout.RowClass(key[0]), name))
	case layout.RowResult, layout.RowResultExpiry:
		c.addResultRow(key, value)
	case layout.RowCollection, layout.RowGarbage, layout.RowScript, layout.RowFieldExpiry:
		op := layout.Operation{Kind: layout.KindSet, Key: key, Value: value}
		if err := op.CheckV2(); err != nil {
			c.Report("row %q: %v", key, err)
		} else if layout.RowClass(key[0]) == layout.RowFieldExpiry {
			c.fields.addIndexRow(key)
		}
	default:
		c.Report("row %q of unknown class", key)
	}
}

// addResultRow validates and counts a stored result or a row of the result expiry index.
func (c *IndexChecker) addResultRow(key, value []byte) {
	if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckResult(); err != nil {
		c.Report("row %q: %v", key, err)
		return
	}
	if layout.RowClass(key[0]) == layout.RowResultExpiry {
		at, id := layout.SplitExpiryRow(key)
		c.idRows++
		c.idIndex += expiryHash(at, id)
		return
	}
	r, err := layout.DecodeResult(value)
	if err != nil {
		c.Report("row %q: %v", key, err)
		return
	}
	c.ids++
	c.idSum += expiryHash(r.ExpireAt, key[1:])
}

// End compares the totals with each other and with the stored key counts.
func (c *IndexChecker) End(stored [layout.Keyspaces]int64) {
	for s, n := range c.keys {
		if stored[s] != n {
			c.Report("number of keys: row %q says %d, counted %d", layout.CountRowOf(layout.KeyspaceID(s)), stored[s], n)
		}
	}
	if c.indexed != c.Expiring || c.indexSum != c.keysSum {
		c.Report("expiry index does not match the keys: %d index rows, %d keys with a TTL", c.indexed, c.Expiring)
	}
	if problem := c.fields.problem(); problem != "" {
		c.Report("%s", problem)
	}
	if c.ids != c.idRows || c.idSum != c.idIndex {
		c.Report("expiry index of idempotent writes does not match their results: %d index rows, %d results", c.idRows, c.ids)
	}
}

// expiryHash hashes an (expiry, key) pair. Sums of these hashes compare two sets of pairs
// regardless of their order.
func expiryHash(expireAt int64, key []byte) uint64 {
	d := xxhash.New()
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(expireAt))
	_, _ = d.Write(b[:])
	_, _ = d.Write(key)
	return d.Sum64()
}

// fieldTTLChecker checks that the meta rows of hashes match the field expiry index.
type fieldTTLChecker struct {
	keys, rows int64
	sum        uint64 // checksums of the expected index rows minus those of the actual rows
}

func (f *fieldTTLChecker) addMeta(row []byte, e layout.Entry) {
	if e.FieldExpireAt != 0 {
		f.keys++
		f.sum += expiryHash(0, layout.AppendFieldExpiry(nil, e.FieldExpireAt, row))
	}
}

func (f *fieldTTLChecker) addIndexRow(row []byte) {
	f.rows++
	f.sum -= expiryHash(0, row)
}

// problem describes the mismatch, or returns "" if there is none.
func (f *fieldTTLChecker) problem() string {
	if f.keys == f.rows && f.sum == 0 {
		return ""
	}
	return fmt.Sprintf("field expiry index does not match the hashes: %d index rows, %d hashes with field TTLs", f.rows, f.keys)
}
