package tables

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"repld/internal/kv/nowait"
)

// Outcome is the result of [Reader.Get].
type Outcome uint8

const (
	// Unknown means that the caller must ask Pebble.
	Unknown Outcome = iota
	// RuledOut means that the row does not exist, and that no block was needed to know it.
	RuledOut
	// Absent means that a search of data blocks has shown that the row does not exist.
	Absent
	// Found means that the row exists.
	Found
	// WouldBlock means that a nonblocking read needs the disk.
	WouldBlock
)

// Options configure a Reader. All are required.
type Options struct {
	// Files is the file system through which Pebble opens its tables.
	Files *nowait.FS
	// Dir is Pebble's directory.
	Dir string
	// Pebble has the options of the database, with their defaults filled in.
	Pebble *pebble.Options
	// MaxBytes limits the filters and the index partitions in memory.
	MaxBytes int64
	// WantRefresh is called when a Refresh would make reads cheaper. It must not block.
	WantRefresh func()
	// OnDamage is called if Refresh finds a table damaged.
	OnDamage func(path string, err error)
}

// Reader reads single rows of the latest state. It is safe for concurrent use, with one commit and
// one Refresh at a time.
type Reader struct {
	o       Options
	sstable sstable.ReaderOptions
	schema  *pebble.KeySchema
	cursors sync.Pool // of *cursor
	bytes   atomic.Int64

	mu      sync.Mutex // held to replace current, and to change its recent writes
	current atomic.Pointer[version]

	loaded map[pebble.TableNum]*table // belongs to Refresh
}

// version is what a read sees. Only the contents of the last of the recent writes change.
type version struct {
	spans  *spans // nil before the first Refresh
	recent []*recentWrites
}

// NewReader returns a Reader that knows no row until the first Refresh. Pebble's memtables must be
// empty.
func NewReader(o Options) *Reader {
	r := &Reader{o: o, sstable: o.Pebble.MakeReaderOptions()}
	r.sstable.LoggerAndTracer = noTracing{o.Pebble.Logger}
	r.schema = o.Pebble.KeySchemas[o.Pebble.KeySchema]
	r.cursors.New = func() any { return newCursor(r) }
	r.current.Store(new(version))
	return r
}

// Bytes returns the memory that the filters and indexes take.
func (r *Reader) Bytes() int64 { return r.bytes.Load() }

// candidates returns the tables that may have row, newest first. ok is false if Pebble may have a
// newer version of the row than they have.
func (r *Reader) candidates(row []byte) (list []*table, ok bool) {
	v := r.current.Load()
	if v.spans == nil || wroteRecently(v.recent, row) {
		return nil, false
	}
	return v.spans.at(row), true
}

// MayExist returns false if memory alone shows that row does not exist.
func (r *Reader) MayExist(row []byte) bool {
	list, ok := r.candidates(row)
	return !ok || askFilters(list, row).count() < len(list)
}

// Get reads a row, in the goroutine's [nowait] mode. If it is Found, the value is valid until the
// caller closes closer.
func (r *Reader) Get(row []byte) (value []byte, closer io.Closer, outcome Outcome) {
	list, ok := r.candidates(row)
	if !ok {
		return nil, nil, Unknown
	}
	missing, lacking := RuledOut, askFilters(list, row)
	for i, t := range list {
		if t.index == nil {
			return nil, nil, Unknown
		}
		deletedBefore := t.deletedBefore(row)
		if !lacking.has(i) {
			c := r.cursors.Get().(*cursor)
			e, found, err := c.seek(t, row)
			if found && !e.deleted && e.seqNum >= deletedBefore {
				return e.value, c, Found
			}
			r.cursors.Put(c)
			switch {
			case errors.Is(err, nowait.ErrWouldBlock):
				return nil, nil, WouldBlock
			case err != nil:
				return nil, nil, Unknown
			case found:
				return nil, nil, Absent
			}
			missing = Absent
			r.recordFruitlessSearch(t)
		}
		if deletedBefore > 0 {
			break
		}
	}
	return nil, nil, missing
}

// recordFruitlessSearch asks for a Refresh once a filter for t is worth a scan of the table.
func (r *Reader) recordFruitlessSearch(t *table) {
	if t.filterBlock.Length == 0 && t.searchesUntilScan.Add(-1) == 0 {
		r.o.WantRefresh()
	}
}
