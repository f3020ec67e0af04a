package copies

import (
	"bytes"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Query says what to look for in a copy.
type Query struct {
	Source []string `json:"source,omitempty"` // see [admin.RestoreRequest]
	// Records of the source count as undone if they follow both After and AfterTime. If both are
	// zero, none do.
	After     wal.LSN   `json:"after,omitempty"`
	AfterTime time.Time `json:"after_time,omitzero"`
	// Records of the histories in Counted count as undone if they follow CountedTo.
	Counted   []string `json:"counted,omitempty"`
	CountedTo wal.LSN  `json:"counted_to,omitempty"`
	// Skip is an LSN up to which the log of the source need not be read, because the copy has those
	// records, or will take them from the archive.
	Skip wal.LSN `json:"skip,omitempty"`
	// Uncounted is set if the archive has not shown all records after the target.
	Uncounted bool `json:"uncounted,omitempty"`
	// Consent is set for the request of a stopped node.
	Consent *rules.Consent `json:"consent,omitempty"`
}

// QueryFor returns the query for the changes that a request gives up beyond the archived ones.
func QueryFor(req admin.RestoreRequest) Query {
	q := Query{Source: req.Source, AfterTime: req.ToTime.UTC()}
	if req.ToLSN != 0 {
		q = Query{Source: req.Source, After: max(req.ToLSN, req.Archived.End.LSN)}
	}
	q.Uncounted = req.Uncounted != ""
	if req.Counted != nil {
		q.Counted = req.Counted.Histories
		q.CountedTo = max(req.Counted.Fork.LSN, req.Archived.End.LSN)
	}
	return q
}

func (q Query) isSource(history string) bool {
	return history == "" || len(q.Source) == 0 || slices.Contains(q.Source, history)
}

// ReadLog verifies the log of the copy dir, which may be open or have none. fn may be nil.
func (d Dirs) ReadLog(dir string, fn func(*wal.Frame) error) (wal.Report, error) {
	return d.ReadLogAfter(dir, 0, fn)
}

// ReadLogAfter is like [Dirs.ReadLog] for the frames that end after an LSN.
func (d Dirs) ReadLogAfter(dir string, lsn wal.LSN, fn func(*wal.Frame) error) (wal.Report, error) {
	if found, err := durable.Exists(d.FS, d.Log(dir)); !found {
		return wal.Report{}, err
	}
	return wal.Verify(d.FS, d.Log(dir), wal.VerifyOptions{After: lsn, OnFrame: fn})
}

// Description is a result of [Dirs.Describe], with its query.
type Description struct {
	Query Query
	Copy  rules.Copy
}

// Scan has the options of [Dirs.Describe].
type Scan struct {
	Query
	// Earlier, if set, describes the same directory. The part of the log that it has answered for
	// is not read again, so that a seal does not last longer with a long log (R35).
	Earlier *Description
	OnFrame func() // reports progress; may be nil
}

// resume returns what is known without reading the log, and the LSN up to which that suffices.
func (s Scan) resume(history string) (known rules.Copy, upTo wal.LSN) {
	e := s.Earlier
	switch {
	case s.Consent != nil:
	case e != nil && e.Copy.History == history && reflect.DeepEqual(e.Query, s.Query):
		known = e.Copy
		known.Undone.Users = maps.Clone(known.Undone.Users)
		known.Undone.Rules = maps.Clone(known.Undone.Rules)
		known.Undone.Settings = slices.Clone(known.Undone.Settings)
		return known, known.End.LSN
	case slices.Contains(s.Counted, history):
		upTo = s.CountedTo
	case slices.Contains(s.Source, history):
		upTo = max(s.After, s.Skip)
	}
	return rules.Copy{History: history}, upTo
}

// Describe describes the copy dir by its log. The group may be open.
func (d Dirs) Describe(dir string, s Scan) (rules.Copy, error) {
	c, upTo := s.resume(d.History(dir))
	if dir != d.Data && dir != d.Restored() {
		c.Aside = dir
	}
	now := time.Now()
	first := true
	continued := c.End.LSN == 0
	log, err := d.ReadLogAfter(dir, upTo, func(f *wal.Frame) error {
		if s.OnFrame != nil {
			s.OnFrame()
		}
		continued = continued || (f.First == c.End.LSN+1 && f.Prev == c.End.Hash)
		c.HasData = c.HasData || d.showsData(f, slices.Contains(s.Source, c.History))
		if s.Consent != nil && !c.Uncovered && !s.Consent.Covers(c, f.End(), now.Sub(f.Time)) {
			trimmed := first && f.First > s.Consent.Seen[c.History].LSN+1
			c.Uncovered = trimmed || HasWrite(f)
		}
		first = false
		return s.addUndone(&c, f)
	})
	if err != nil {
		return rules.Copy{History: c.History, Aside: c.Aside}, err
	}
	if !continued && log.End != c.End { // it has been truncated or replaced
		s.Earlier = nil
		return d.Describe(dir, s)
	}
	c.Start, c.End = log.Start, log.End
	c.HasData = c.HasData || log.Start.LSN > 0
	if !c.HasData && upTo > 0 {
		c.HasData, err = d.hasData(dir, slices.Contains(s.Source, c.History))
	}
	return c, err
}

// hasData reads the log up to the first frame that shows data.
func (d Dirs) hasData(dir string, ofSource bool) (bool, error) {
	found := errors.New("found")
	_, err := d.ReadLog(dir, func(f *wal.Frame) error {
		if d.showsData(f, ofSource) {
			return found
		}
		return nil
	})
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// addUndone adds the records of a frame to c if the restore would undo them.
func (q Query) addUndone(c *rules.Copy, f *wal.Frame) error {
	switch {
	case slices.Contains(q.Counted, c.History):
		return AddChanges(&c.Undone, f, q.CountedTo)
	case !q.isSource(c.History):
		return AddChanges(&c.Undone, f, 0)
	case q.After != 0 || (!q.AfterTime.IsZero() && f.Time.After(q.AfterTime)):
		return AddChanges(&c.Undone, f, q.After)
	}
	return nil
}

// showsData reports whether a copy with the frame may have data. A shard accepts no key before it
// has a slot record.
func (d Dirs) showsData(f *wal.Frame, ofSource bool) (found bool) {
	if !d.Shard {
		return ofSource || HasWrite(f)
	}
	err := f.Each(func(r wal.Record) error {
		found = found || bytes.Contains(r.Payload, []byte(rules.SlotsSetting))
		return nil
	})
	return found || err != nil
}

// DescribeClosed is like [Dirs.Describe], but also reads the state, which may outlive the log.
func (d Dirs) DescribeClosed(dir string, s Scan) (rules.Copy, error) {
	c, err := d.Describe(dir, s)
	if err != nil {
		return c, err
	}
	applied, hasData, err := d.readState(d.State(dir))
	// The state is built from the log, so a damaged one hides no later record.
	if err != nil && c.End.LSN == 0 {
		return c, err
	}
	if applied.Ahead(c.End) {
		c.Start, c.End = applied, applied
	}
	c.HasData = c.HasData || hasData
	d.AddUserRows(&c, dir, s.Query, func() (map[string]string, wal.Position, error) {
		return kv.ReadUserRows(d.FS, d.State(dir))
	})
	return c, nil
}

func (d Dirs) readState(dir string) (applied wal.Position, hasData bool, err error) {
	if found, err := durable.Exists(d.FS, dir); !found {
		return applied, false, err
	}
	if hasData, err = kv.HasKeysOrSetting(d.FS, dir, rules.SlotsSetting); err != nil {
		return applied, false, err
	}
	applied, err = kv.ReadPosition(d.FS, dir)
	return applied, hasData, err
}

// Epoch returns the epoch of the closed copy dir, or 0. The log has all epochs that had writes.
func (d Dirs) Epoch(dir string) wal.Epoch {
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{FS: d.FS, Dir: d.Files(dir)})
	if err != nil {
		return 0
	}
	defer slots.Close()
	return slots.State().Epoch()
}
