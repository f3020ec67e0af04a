package kv

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"maps"
	"slices"

	"repld/internal/base/spill"
	"repld/internal/kv/layout"
	"repld/wal"
)

// BulkResult describes the state that a [BulkLoad] has built.
type BulkResult struct {
	Keys  int64
	Bytes int64 // as the size limit counts them; 0 without a limit
}

// Finish completes the new state and makes it durable. It reports its progress in bytes.
//
// The position of the state is that of a record which follows after, and which no log has. Its
// chain hash is random, because two states at one position are taken to be equal.
func (b *BulkLoad) Finish(after wal.Position, progress func(done, total int64)) (BulkResult, error) {
	m := bulkMerge{BulkLoad: b, derived: b.newSorter()}
	defer m.derived.Close()
	var done int64
	err := b.metas.Drain(func(row, value []byte) error {
		size := int64(len(row) + len(value))
		if done += size; done%tableBatchBytes < size {
			progress(done, b.metaBytes)
		}
		return m.addMeta(row, value)
	})
	if err == nil {
		err = b.tables.flush() // addDerived reads them
	}
	if err == nil {
		err = m.derived.Drain(m.addDerived)
	}
	if err == nil {
		err = m.addInherited()
	}
	if err == nil {
		err = m.addSystemRows(after)
	}
	return BulkResult{Keys: m.system.totalKeys(), Bytes: b.counted}, err
}

// bulkMerge writes the rows that depend on which keys were replaced.
type bulkMerge struct {
	*BulkLoad
	derived  *spill.Sorter // expiry and garbage rows
	system   systemState   // only the key counts
	previous []byte        // the last meta row
	row      []byte
}

func (m *bulkMerge) addMeta(row, value []byte) error {
	e, err := layout.DecodeMeta(value)
	if err != nil {
		return err
	}
	if bytes.Equal(row, m.previous) {
		m.counted -= layout.RowSize(row, e.Value)
		if e.Rows == 0 {
			return nil
		}
		return m.derived.Add(layout.AppendGarbageKey(nil, e.Rows), nil)
	}
	m.previous = append(m.previous[:0], row...)
	keyspace, _ := layout.SplitKeyRow(row)
	m.system.keys[keyspace]++
	if e.ExpireAt != 0 {
		m.row = layout.AppendExpiryRow(m.row[:0], e.ExpireAt, row)
		err = m.derived.Add(m.row, nil)
	}
	if e.FieldExpireAt != 0 && err == nil {
		m.row = layout.AppendFieldExpiry(m.row[:0], e.FieldExpireAt, row)
		err = m.derived.Add(m.row, nil)
	}
	return cmp.Or(err, m.tables.add(row, value))
}

func (m *bulkMerge) addDerived(row, _ []byte) error {
	if layout.RowClass(row[0]) == layout.RowGarbage {
		id, _, _ := layout.SplitRowKey(row)
		n, err := readCollectionBytes(m.tables.get, id)
		if err != nil {
			return err
		}
		m.counted -= n
	}
	return m.tables.add(row, nil)
}

// addInherited copies the settings and functions of the scratch state, with the new byte count.
func (m *bulkMerge) addInherited() error {
	err := m.scratch.Write(func(t *Txn) error {
		if limit := t.q.size.Limit; limit.IsSet() {
			return t.size.storeTotal(limit, layout.ByteCount{Bytes: m.counted})
		}
		m.counted = 0
		return nil
	})
	if err != nil {
		return err
	}
	return m.walkScratch(m.tables.add, layout.RowScript)
}

func (m *bulkMerge) addSystemRows(after wal.Position) error {
	q := m.scratch.q
	var hash [8]byte
	_, _ = rand.Read(hash[:]) // never fails
	at := wal.Position{
		Epoch: after.Epoch, LSN: after.LSN + 1, Hash: wal.Hash(binary.BigEndian.Uint64(hash[:])),
	}
	rows := map[string][]byte{layout.PositionRow: layout.AppendPosition(nil, at, q.version)}
	if q.next > 1 {
		rows[layout.NextIDRow] = binary.BigEndian.AppendUint64(nil, uint64(q.next))
	}
	for keyspace, n := range m.system.keys {
		if n > 0 {
			row := layout.CountRowOf(layout.KeyspaceID(keyspace))
			rows[row] = binary.BigEndian.AppendUint64(nil, uint64(n))
		}
	}
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		if err := m.tables.add([]byte(row), rows[row]); err != nil {
			return err
		}
	}
	return m.tables.flush()
}
