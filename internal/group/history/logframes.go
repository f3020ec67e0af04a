package history

import (
	"errors"
	"fmt"

	"repld/internal/collection"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Size limits of one response of the log API.
const (
	maxLogFrames  = 256
	maxLogRecords = 4096
)

// DescribeFrames describes the frames of the log that hold records in [from, to], as many as fit
// one answer.
func (h *History) DescribeFrames(from, to wal.LSN) ([]admin.LogFrame, error) {
	from = max(from, h.o.Log.Start().LSN+1)
	if end := h.o.Log.Durable().LSN; to == 0 || to > end {
		to = end
	}
	var frames []admin.LogFrame
	records := 0
	for lsn := from; lsn <= to && len(frames) < maxLogFrames && records < maxLogRecords; {
		f, err := h.o.Log.FrameAt(lsn)
		if errors.Is(err, wal.ErrTrimmed) {
			return frames, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("lsn %d is no longer in the log, which starts after %d", lsn, h.o.Log.Start().LSN)}
		}
		if err != nil {
			return frames, err
		}
		d, err := describeFrame(f)
		if err != nil {
			return frames, err
		}
		frames = append(frames, d)
		records += len(d.Records)
		lsn = f.Last() + 1
	}
	return frames, nil
}

// effectText formats an effect as one line, without its value.
func effectText(e layout.Effect) (text string) {
	if e.Op == layout.OpSwap {
		return fmt.Sprintf("swap databases %d and %d", e.Database, e.Other)
	}
	if e.Database > 0 && e.Row != layout.RowSystem {
		defer func(db int) { text = fmt.Sprintf("database %d: %s", db, text) }(e.Database)
	}
	switch e.Row {
	case layout.RowResult:
		return fmt.Sprintf("%s result of id %q", e.Op, e.Key)
	case layout.RowResultExpiry:
		return fmt.Sprintf("%s expiry of the result of id %q", e.Op, e.Key)
	}
	if e.Section == layout.SectionUser {
		return fmt.Sprintf("%s user %q", e.Op, e.Name)
	}
	if e.Op == layout.OpRemoveRange {
		return fmt.Sprintf("remove a range of %d elements of %q", e.Count, e.Key)
	}
	if e.Row == layout.RowCollection {
		element, ok := collection.DecodeElement(e.Name, e.Value)
		if !ok {
			return fmt.Sprintf("%s a row of %q", e.Op, e.Key)
		}
		return fmt.Sprintf("%s %.200q of %s %q (%d bytes)", e.Op, element.Name, element.Type, e.Key, len(element.Value))
	}
	switch {
	case e.Op != layout.OpSet && e.Op != layout.OpDelete:
		return e.Op.String()
	case e.Row == layout.RowSystem:
		return "update the key count"
	case e.Row != layout.RowKey:
		return fmt.Sprintf("%s an internal row (%s)", e.Op, e.Row)
	case e.Op == layout.OpSet:
		return fmt.Sprintf("set %q (%d bytes)", e.Key, len(e.Value))
	}
	return fmt.Sprintf("del %q", e.Key)
}

func describeFrame(f *wal.Frame) (admin.LogFrame, error) {
	d := admin.LogFrame{
		Epoch: f.Epoch, First: f.First, Last: f.Last(), Committed: f.Committed, Time: f.Time, Prev: f.Prev, Hash: f.Hash, Bytes: len(f.Bytes),
	}
	err := f.Each(func(r wal.Record) error {
		out := admin.LogRecord{LSN: r.LSN, Kind: r.Kind.String()}
		switch r.Kind {
		case wal.KindEffects, wal.KindEffects2:
			origin, _ := layout.ReadOrigin(r) // the walk fails too
			err := layout.WalkEffects(r, func(e layout.Effect) error {
				text := effectText(e)
				if cause := origin.CauseOf(e); cause != "" {
					text += " (" + cause + ")"
				}
				out.Effects = append(out.Effects, text)
				return nil
			})
			if err != nil {
				return fmt.Errorf("record %d: %w", r.LSN, err)
			}
		case wal.KindEpochStart, wal.KindMark:
			out.Effects = []string{string(r.Payload)}
		}
		d.Records = append(d.Records, out)
		return nil
	})
	return d, err
}

// Number of records shown before and after the recovery target.
const (
	shownBefore = 3
	shownAfter  = 5
)

// DescribeTarget lists the records of the log around m. It counts those that are kept of partial,
// the frame with the target, unless that is nil.
func (h *History) DescribeTarget(m *admin.RecoveryTarget, partial *wal.Frame) error {
	from := max(m.LSN, shownBefore) - shownBefore + 1
	frames, err := h.DescribeFrames(from, m.LSN+shownAfter)
	m.Around = nil
	for _, f := range frames {
		for _, r := range f.Records {
			if r.LSN >= from && r.LSN <= m.LSN+shownAfter {
				effects := r.Effects
				if len(effects) > 4 {
					effects = append(effects[:4:4], fmt.Sprintf("… %d effects in all", len(r.Effects)))
				}
				m.Around = append(m.Around, admin.NearbyRecord{
					LSN: r.LSN, Time: f.Time, Kind: r.Kind, Effects: effects, Kept: r.LSN <= m.LSN,
				})
			}
		}
	}
	if err != nil || partial == nil {
		return err
	}
	return partial.Each(func(r wal.Record) error {
		if r.LSN <= m.LSN && r.Kind.Effects() {
			m.Carried++
		}
		return nil
	})
}
