package kv

import (
	"bytes"

	"github.com/RaduBerinde/btreemap"

	"repld/internal/kv/layout"
	"repld/wal"
)

// rowTree is an ordered map of the latest versions of rows. It includes tombstones, which hide
// older versions. It is an interface to hide the generic type (see [engine]); btreeOf gives access
// to the other methods.
type rowTree interface {
	Len() int
	Has(row []byte) bool
	Get(row []byte) (key []byte, v rowValue, found bool)
	ReplaceOrInsert(row []byte, v rowValue) (oldKey []byte, old rowValue, replaced bool)
	Delete(row []byte) (key []byte, v rowValue, found bool)
	Clear(reuseNodes bool)
}

func btreeOf(t rowTree) *btreemap.BTreeMap[[]byte, rowValue] {
	return t.(*btreemap.BTreeMap[[]byte, rowValue])
}

type rowValue struct {
	value   []byte
	after   wal.LSN // inflightRecord.after of the record that wrote this version
	deleted bool
}

func newRowTree() rowTree { return btreemap.New[[]byte, rowValue](16, bytes.Compare) }

// treeReaders counts the open iterators over a tree. Cloning it for each of them would make the
// next write copy a path of nodes, although most iterators are closed by then.
type treeReaders struct{ open *int }

// add counts an iterator until it is closed, and returns it.
func (r *treeReaders) add(it *RowIterator) *RowIterator {
	if r.open == nil {
		r.open = new(int)
	}
	*r.open++
	it.openReaders = r.open
	return it
}

// writable returns *tree, after replacing it with a clone if an iterator still reads it.
func (r *treeReaders) writable(tree *rowTree) rowTree {
	if r.open != nil && *r.open > 0 {
		r.open = nil
		*tree = btreeOf(*tree).Clone()
	}
	return *tree
}

// clearUserRows removes all rows except scripts, which survive a Clear.
func clearUserRows(t rowTree) {
	var scripts []treeRow
	btreeOf(t).AscendFunc(btreemap.GE([]byte{byte(layout.RowScript)}), btreemap.LT([]byte{byte(layout.RowScript) + 1}), func(key []byte, v rowValue) bool {
		scripts = append(scripts, treeRow{key, v})
		return true
	})
	t.Clear(true)
	for _, r := range scripts {
		t.ReplaceOrInsert(r.key, r.rowValue)
	}
}

// rowRange is a range [from, to) of full Pebble keys and a scan direction.
type rowRange struct {
	from, to []byte
	reverse  bool
}

// collection returns the collection within which the range lies, or 0.
func (r rowRange) collection() ID {
	id, name, ok := layout.SplitRowKey(r.from)
	prefix := r.from[:len(r.from)-len(name)]
	if !ok || layout.RowClass(prefix[0]) != layout.RowCollection || !bytes.HasPrefix(r.to, prefix) {
		return 0
	}
	return id
}

// rowSource is one input of a RowIterator.
type rowSource interface {
	// next advances to the next row. It returns false at the end or after an error.
	next() bool
	row() (key, value []byte, deleted bool)
	// failure returns why next has returned false, or nil at the end.
	failure() error
	close() error
}

// treeSource is a rowSource that reads a tree, which must not change meanwhile. It fetches rows in
// batches to amortize the cost of seeking.
type treeSource struct {
	tree       rowTree
	rows       rowRange
	batch      []treeRow
	firstBatch [2]treeRow // most scans need only the first row or two
	at         int
	exhausted  bool
}

type treeRow struct {
	key []byte
	rowValue
}

const treeBatchSize = 32

func newTreeSource(tree rowTree, r rowRange) *treeSource { return &treeSource{tree: tree, rows: r} }

func (s *treeSource) next() bool {
	if s.at++; s.at < len(s.batch) {
		return true
	}
	if s.exhausted {
		return false
	}
	switch cap(s.batch) {
	case 0:
		s.batch = s.firstBatch[:]
	case len(s.firstBatch):
		s.batch = make([]treeRow, treeBatchSize)
	}
	take := func(key []byte, v rowValue) bool {
		s.batch = append(s.batch, treeRow{key, v})
		return len(s.batch) < cap(s.batch)
	}
	if s.batch = s.batch[:0]; s.rows.reverse {
		btreeOf(s.tree).DescendFunc(btreemap.LT(s.rows.to), btreemap.GE(s.rows.from), take)
	} else {
		btreeOf(s.tree).AscendFunc(btreemap.GE(s.rows.from), btreemap.LT(s.rows.to), take)
	}
	s.at = 0
	if s.exhausted = len(s.batch) < cap(s.batch); s.exhausted {
		return len(s.batch) > 0
	}
	last := s.batch[len(s.batch)-1].key
	if s.rows.reverse {
		s.rows.to = last
	} else {
		s.rows.from = append(bytes.Clone(last), 0)
	}
	return true
}

func (s *treeSource) row() (key, value []byte, deleted bool) {
	r := &s.batch[s.at]
	return r.key, r.value, r.deleted
}

func (s *treeSource) failure() error { return nil }

func (s *treeSource) close() error { return nil }
