package kv

import (
	"fmt"
	"slices"
	"time"

	"repld/internal/kv/layout"
)

// garbageQueue lists the collections that await a sweep. Keys are deleted in any order of their
// IDs, so a scan of the garbage marks would step over the tombstones of all earlier sweeps again
// and again. The marks are therefore scanned once, and records add later ones to the queue.
type garbageQueue struct {
	items    []garbageItem // oldest first; the mark of an item may be gone
	bytes    int64         // of items
	held     []garbageItem // part of an upload
	skipped  []garbageItem
	scanFrom string // the marks from this row on may be missing; "" if none is

	// retained are the items in retainedBy. They cost no time until that set is replaced. Beyond
	// maxQueuedGarbage they are dropped, and a scan then finds them again.
	retained   []garbageItem
	retainedBy *IDSet
}

type garbageItem struct {
	id       ID
	markedAt int64 // Unix milliseconds; 0 if a scan found the mark
	bytes    int64 // 0 without a size limit
}

const (
	firstGarbageRow = string(rune(layout.RowGarbage))
	// maxQueuedGarbage limits the queue to 24 MiB. Further marks are found by another scan.
	maxQueuedGarbage = 1 << 20
	// minGarbagePrefetch is the least number of collections that are read after a miss.
	minGarbagePrefetch = 32
)

func (g *garbageQueue) add(item garbageItem) {
	if len(g.items) >= maxQueuedGarbage {
		g.scanFrom = firstGarbageRow
		return
	}
	g.items, g.bytes = append(g.items, item), g.bytes+item.bytes
}

func (g *garbageQueue) advance(n int) {
	for _, item := range g.items[:n] {
		g.bytes -= item.bytes
	}
	if g.items = g.items[n:]; len(g.items) == 0 {
		g.items = nil
	}
}

// remove takes out item i, and keeps the order of the others.
func (g *garbageQueue) remove(i int) garbageItem {
	item := g.items[i]
	copy(g.items[1:], g.items[:i])
	g.items[0] = item
	g.advance(1)
	return item
}

func (g *garbageQueue) skip(i int) { g.skipped = append(g.skipped, g.remove(i)) }

func (g *garbageQueue) retry() {
	for _, item := range g.skipped {
		g.add(item)
	}
	g.skipped = nil
}

func (g *garbageQueue) retain(i int) {
	item := g.remove(i)
	if len(g.retained) < maxQueuedGarbage {
		g.retained = append(g.retained, item)
	}
}

// setRetained queues the items that a new set no longer has.
func (g *garbageQueue) setRetained(set *IDSet) {
	if set == g.retainedBy {
		return
	}
	if len(g.retained) == maxQueuedGarbage {
		g.retained = nil
		g.scanFrom = firstGarbageRow
	}
	g.retainedBy = set
	g.retained = g.release(g.retained, set.Has)
}

// release queues the items for which keep is false, and returns the others.
func (g *garbageQueue) release(items []garbageItem, keep func(ID) bool) []garbageItem {
	return slices.DeleteFunc(items, func(item garbageItem) bool {
		if keep(item.id) {
			return false
		}
		g.add(item)
		return true
	})
}

func (g *garbageQueue) backlog(added uint64) Backlog {
	pending := len(g.items)+len(g.held)+len(g.retained) > 0 || g.scanFrom != ""
	b := Backlog{Added: added, Pending: pending, Items: int64(len(g.items)), Bytes: g.bytes}
	if len(g.items) > 0 {
		b.Due = g.items[0].markedAt
	}
	return b
}

// GarbageIDs returns up to limit collections that are marked as garbage in the applied state,
// oldest first. It ends before the first whose mark is still in flight.
func (q *Evaluator) GarbageIDs(_ time.Time, limit int) ([]ID, error) {
	return q.GarbageIDsExcept(nil, limit)
}

// GarbageIDsExcept is like GarbageIDs, but skips the collections in retained. That set may be
// replaced between calls, but not modified.
func (q *Evaluator) GarbageIDsExcept(retained *IDSet, limit int) (ids []ID, err error) {
	if q.overlay.cleared != 0 {
		return nil, nil
	}
	if err := q.s.acquire(); err != nil {
		return nil, fmt.Errorf("find garbage: %w", err)
	}
	defer q.s.release()
	g := &q.work.garbage
	g.setRetained(retained)
	g.held = g.release(g.held, q.uploading)
	if err := q.scanGarbage(limit - len(g.items)); err != nil {
		return nil, err
	}
	var row []byte
	for seen := map[ID]bool{}; len(ids) < min(limit, len(g.items)); {
		id := g.items[len(ids)].id
		if retained.Has(id) {
			g.retain(len(ids))
			continue
		}
		row = layout.AppendGarbageKey(row[:0], id)
		_, mark, inFlight := q.overlay.rows.Get(row)
		marked := false
		if inFlight && !mark.deleted {
			break
		} else if !inFlight && !seen[id] {
			if _, marked, err = q.reader.readRow(row, nil); err != nil {
				return nil, err
			}
		}
		switch {
		case !marked:
			g.remove(len(ids))
		case q.uploading(id):
			g.held = append(g.held, g.remove(len(ids)))
		default:
			ids, seen[id] = append(ids, id), true
		}
	}
	return ids, nil
}

// scanGarbage adds up to limit stored marks to the queue.
func (q *Evaluator) scanGarbage(limit int) error {
	g := &q.work.garbage
	if g.scanFrom == "" || limit <= 0 {
		return nil
	}
	it := q.reader.scan(rowRange{from: []byte(g.scanFrom), to: []byte{byte(layout.RowGarbage) + 1}}, 0, q.overlay.rows)
	for ; limit > 0 && it.Next(); limit-- {
		g.scanFrom = string(it.Name()) + "\x00"
		if id, _, ok := layout.SplitRowKey(it.Name()); ok {
			g.add(garbageItem{id: id})
		}
	}
	err := it.Close()
	if err == nil && limit > 0 {
		g.scanFrom = ""
	}
	return err
}

// prefetchGarbage adds the next queued collections to the record's miss, if it has one. Their
// number doubles with each restart, so that a record needs few.
func (t *Txn) prefetchGarbage() {
	miss, items := t.q.reader.miss, t.q.work.garbage.items
	if miss == nil {
		return
	}
	items = items[min(len(t.size.swept), len(items)):]
	for _, item := range items[:min(max(len(t.size.swept), minGarbagePrefetch), len(items))] {
		rows, _ := collectionRange(item.id, nil, []byte{0xff}, false)
		_ = miss.addRange(rows, maxSweepPointDeletes/rangeGrowth)
	}
}

// SweptRows returns the number of rows that SweepGarbage has read in this record.
func (t *Txn) SweptRows() int { return t.work.sweptRows }

// HasGarbageMark reports whether the rows of id await SweepGarbage. A read error is sticky.
func (t *Txn) HasGarbageMark(id ID) bool {
	_, marked, _ := t.getRaw(layout.AppendGarbageKey(nil, id)) // errors are sticky
	return marked
}
