package history

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"

	"repld/internal/group/history/predicate"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/internal/redis/glob"
	"repld/wal"
)

// Bounds of a salvage: what it keeps in memory, and what it writes as one record.
const (
	salvageMemory = 32 << 20
	salvageKeys   = 256
	salvageBytes  = 1 << 20
	salvageTries  = 50
)

// salvage is one look at a suffix that the history does not contain (R9), on the active.
//
// Effects are absolute, so of all effects on a key only the last one counts: the net effect. It is written again as an ordinary write, if
// nothing has touched the key in the new history since the two parted; otherwise it is a conflict, listed and left. Keys are worked on in parts by
// their hash, so that memory is bounded whatever the size of the suffix; each part reads suffix and history anew.
type salvage struct {
	*History
	req    admin.SalvageRequest
	except *predicate.Effects
	result admin.SalvageResult
	parts  uint64
	now    time.Time
	chunks map[kv.ID]map[string]rowEffect // of long strings that no key has taken yet

	swapped [kv.Databases]bool // by the suffix: where its keys belong without that is a person's to say
}

// netEffect is the last effect on a key, and what was found out about the key.
type netEffect struct {
	db       int
	key      string
	typ      kv.Type
	value    []byte
	expireAt int64
	del      bool
	meta     bool                 // the key's own row was written, not only rows of its collection
	id       kv.ID                // of a collection with rows
	old      bool                 // which may be older than the suffix
	rows     map[string]rowEffect // by name
	lsn      wal.LSN
	stream   bool // or a part of one: see take
	touched  bool
	verdict  string
}

// Salvage writes again what a suffix has and the history lacks, on the active, or only tells what it would write.
func (h *History) Salvage(ctx context.Context, req admin.SalvageRequest, emit func(admin.Event)) (admin.SalvageResult, error) {
	req.Node, req.Keys = cmp.Or(req.Node, h.o.Node), cmp.Or(req.Keys, "*")
	req.Limit = min(max(cmp.Or(req.Limit, 100), 0), 1000)
	s := &salvage{History: h, req: req, now: time.Now(), result: admin.SalvageResult{Node: req.Node, Name: req.Name, Applied: req.Apply}}
	if req.Except != "" {
		p, err := predicate.Parse(req.Except)
		if err != nil {
			return s.result, err
		}
		s.except = &p
	}
	err := s.run(ctx, emit)
	return s.result, err
}

func (s *salvage) run(ctx context.Context, emit func(admin.Event)) error {
	raw, err := s.measure(ctx)
	if err != nil {
		return err
	}
	from := s.result.From
	if at, err := s.o.Log.PositionAt(from.LSN); errors.Is(err, wal.ErrTrimmed) {
		return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("the log of %s begins behind LSN %d, where the histories part: whether a key was changed since cannot be told; export the suffix and look at it by hand",
			s.o.Node, from.LSN)}
	} else if err != nil {
		return err
	} else if at != from {
		return admin.Usage("suffix %s begins at %s, which is not in the history of %s", s.req.Name, from, s.o.Node)
	}
	s.parts = uint64(raw/salvageMemory) + 1
	for part := range s.parts {
		if err := s.part(ctx, part); err != nil {
			return err
		}
		if s.parts > 1 {
			emit(admin.Event{Message: fmt.Sprintf("part %d of %d", part+1, s.parts), Percent: 100 * float64(part+1) / float64(s.parts)})
		}
	}
	return nil
}

// measure reads the suffix once: it is whole, and so large.
func (s *salvage) measure(ctx context.Context) (raw int64, err error) {
	x, err := s.openSuffix(ctx, s.req.Node, s.req.Name)
	if err != nil {
		return 0, err
	}
	defer x.close()
	s.result.From, s.result.To, s.result.Records = x.about.From, x.about.To, x.about.Records
	for {
		f, err := x.next()
		if errors.Is(err, io.EOF) {
			return raw, nil
		}
		if err != nil {
			return raw, err
		}
		raw += int64(f.Raw) + 64*int64(f.Count)
	}
}

// part works on the keys of one hash class.
func (s *salvage) part(ctx context.Context, part uint64) error {
	keys, err := s.collect(ctx, part)
	if err != nil {
		return err
	}
	r, err := s.o.Log.NewReader(s.result.From.LSN)
	if err != nil {
		return err
	}
	defer r.Close()
	seen := &touches{reader: r, from: s.result.From, keys: keys}
	if err := seen.upTo(s.o.Log.End().LSN); err != nil {
		return err
	}
	var batch []*netEffect
	size := 0
	for _, k := range keys {
		batch = append(batch, k)
		if size += len(k.key) + len(k.value); len(batch) >= salvageKeys || size >= salvageBytes {
			if err := s.write(ctx, seen, batch); err != nil {
				return err
			}
			batch, size = batch[:0], 0
		}
	}
	if err := s.write(ctx, seen, batch); err != nil {
		return err
	}
	s.report(keys)
	return nil
}

// collect reads the net effects of a part's keys.
func (s *salvage) collect(ctx context.Context, part uint64) (map[string]*netEffect, error) {
	x, err := s.openSuffix(ctx, s.req.Node, s.req.Name)
	if err != nil {
		return nil, err
	}
	defer x.close()
	keys := map[string]*netEffect{}
	s.chunks = map[kv.ID]map[string]rowEffect{}
	for {
		f, err := x.next()
		if errors.Is(err, io.EOF) {
			return keys, nil
		}
		if err != nil {
			return nil, err
		}
		if err := f.Each(func(r wal.Record) error { return s.record(keys, part, r) }); err != nil {
			return nil, err
		}
	}
}

func (s *salvage) record(keys map[string]*netEffect, part uint64, r wal.Record) error {
	if !r.Kind.Effects() {
		return nil
	}
	return layout.WalkEffects(r, func(e layout.Effect) error {
		switch {
		case e.Row != layout.RowKey && (e.Row != layout.RowCollection || e.Key == nil):
		case s.except != nil && s.except.Has(e):
			if part == 0 {
				s.result.Excepted++
			}
		case e.Op == layout.OpSwap:
			s.swapped[e.Database], s.swapped[e.Other] = true, true
		case e.Op == layout.OpClear:
			if part == 0 {
				s.result.Clears++
			}
			maps.DeleteFunc(keys, func(_ string, k *netEffect) bool { return within(e, k.db) }) // what was written before it is gone
		case xxhash.Sum64(e.Key)%s.parts != part || !glob.Match([]byte(s.req.Keys), e.Key, false):
		default:
			s.result.Effects++
			s.take(keys, e, r.LSN)
		}
		return nil
	})
}

// within reports whether a database is among those that an effect clears or swaps.
func within(e layout.Effect, db int) bool {
	return e.Database == kv.NoDatabase || e.Database == db || e.Op == layout.OpSwap && e.Other == db
}

// nameOf tells keys of all databases apart.
func nameOf(db int, key []byte) string { return string(append([]byte{byte(db)}, key...)) }

// write decides on a batch of keys, and writes those that nothing has touched as one record. Between the look at the history and the write others may write too: a
// watcher, set under the sequencer's lock before the look, finds that out.
func (s *salvage) write(ctx context.Context, seen *touches, batch []*netEffect) error {
	if len(batch) == 0 {
		return nil
	}
	for range salvageTries {
		w := new(backend.Watcher)
		w.Expect()
		done, err := s.attempt(ctx, seen, batch, w)
		s.o.Group.Unwatch(w)
		if done || err != nil {
			return err
		}
	}
	return fmt.Errorf("keys like %q change all the time: nothing of this batch was written", batch[0].key)
}

func (s *salvage) attempt(ctx context.Context, seen *touches, batch []*netEffect, w *backend.Watcher) (bool, error) {
	at, err := s.submit(ctx, func(seq backend.Sequence) error {
		for _, k := range batch {
			seq.Watch(k.db, [][]byte{[]byte(k.key)}, w)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if err := seen.upTo(at); err != nil {
		return false, err
	}
	stale := false
	_, err = s.submit(ctx, func(seq backend.Sequence) error {
		if stale = w.Dirty(); stale {
			return nil
		}
		return seq.Record(s.now, func(t *kv.Txn) error {
			for _, k := range batch {
				if err := s.decide(t, k); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return !stale && err == nil, err
}

// decide gives a key its verdict and, if it is to be written again and that is what was asked for, writes it.
func (s *salvage) decide(t *kv.Txn, k *netEffect) error {
	t.Use(k.db)
	e, verdict, err := s.verdictOf(t, k)
	k.verdict = verdict
	if err != nil || verdict != admin.SalvageApply || !s.req.Apply {
		return err
	}
	return k.write(t, e)
}

// submit evaluates fn in its turn and waits for its outcome.
func (s *salvage) submit(ctx context.Context, fn func(backend.Sequence) error) (wal.LSN, error) {
	type outcome struct {
		lsn wal.LSN
		err error
	}
	done := make(chan outcome, 1)
	s.o.Group.Submit(ctx, fn, func(lsn wal.LSN, err error) { done <- outcome{lsn, err} })
	select {
	case o := <-done:
		return o.lsn, o.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (s *salvage) report(keys map[string]*netEffect) {
	r := &s.result
	list := func(conflicts bool) {
		for _, k := range keys {
			if (k.verdict == admin.SalvageConflict) != conflicts || len(r.Items) >= s.req.Limit {
				continue
			}
			op := "set"
			if k.del {
				op = "del"
			}
			r.Items = append(r.Items, admin.SalvageItem{Database: k.db, Key: k.key[:min(len(k.key), 256)], Op: op, Bytes: len(k.value), LSN: k.lsn, Verdict: k.verdict})
		}
	}
	list(true)
	list(false)
	for _, k := range keys {
		r.Keys++
		switch k.verdict {
		case admin.SalvageApply:
			r.Apply++
		case admin.SalvageConflict:
			r.Conflicts++
		case admin.SalvageSame:
			r.Same++
		case admin.SalvageExpired:
			r.Expired++
		}
	}
}

// touches marks the keys that were touched since the two histories parted.
type touches struct {
	reader  *wal.Reader
	from    wal.Position
	keys    map[string]*netEffect
	carried uint64 // records to come that a cut wrote again: they are the old history's own
}

// upTo reads the log up to lsn.
func (h *touches) upTo(lsn wal.LSN) error {
	for h.reader.Position().LSN < lsn {
		f, err := h.reader.TryNext()
		if err != nil {
			return err
		}
		if f == nil {
			return fmt.Errorf("the log ends at LSN %d, not at %d", h.reader.Position().LSN, lsn)
		}
		if err := f.Each(h.record); err != nil {
			return err
		}
	}
	return nil
}

func (h *touches) record(r wal.Record) error {
	switch {
	case r.Kind == wal.KindEpochStart:
		var start wal.EpochStart
		if err := json.Unmarshal(r.Payload, &start); err != nil {
			return fmt.Errorf("epoch start at LSN %d: %w", r.LSN, err)
		}
		if start.Previous == h.from {
			h.carried = start.Carried
		}
		return nil
	case !r.Kind.Effects():
		return nil
	case h.carried > 0:
		h.carried--
		return nil
	}
	return layout.WalkEffects(r, func(e layout.Effect) error {
		if e.Row != layout.RowKey && e.Row != layout.RowCollection {
			return nil
		}
		if e.Op == layout.OpClear || e.Op == layout.OpSwap {
			for _, k := range h.keys {
				k.touched = k.touched || within(e, k.db)
			}
		} else if k := h.keys[nameOf(e.Database, e.Key)]; k != nil {
			k.touched = true
		}
		return nil
	})
}
