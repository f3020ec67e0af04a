package standbylease

import (
	"hash/maphash"

	"repld/internal/kv/layout"
	"repld/wal"
)

// maxDecodedFrame is the size above which a frame counts as changing all keys, because decoding it
// would delay its ack.
const maxDecodedFrame = 1 << 20

// BeforeAppend implements the option of that name of a replicate.Receiver.
func (h *Holder) BeforeAppend(frames []*wal.Frame) {
	s := h.stream.Load()
	if s == nil {
		return
	}
	unused := h.idleIntervals.Load() > maxIdleIntervals
	for _, f := range frames {
		if unused || f.Raw > maxDecodedFrame || h.noteKeys(s, f) != nil {
			s.ChangesAll(f.Last())
		}
	}
}

// BeforeOtherAppend is called before the log gets records up to last that the stream did not bring.
func (h *Holder) BeforeOtherAppend(last wal.LSN) {
	if s := h.stream.Load(); s != nil {
		s.ChangesAll(last)
	}
}

func (h *Holder) noteKeys(s *stream, f *wal.Frame) error {
	return f.EachIn(&s.buf, func(r wal.Record) error {
		return layout.WalkEffects(r, func(e layout.Effect) error {
			switch {
			case isBookkeeping(&e):
			case e.Key != nil && (e.Row == layout.RowKey || e.Row == layout.RowCollection):
				s.Changes(h.hash(e.Key), r.LSN)
			default:
				s.ChangesAll(r.LSN)
			}
			return nil
		})
	})
}

// hash ignores the key's database, so it does not depend on SWAPDB.
func (h *Holder) hash(key []byte) uint64 { return maphash.Bytes(h.seed, key) }

// isBookkeeping reports whether e changes a row on which no read under a lease depends.
func isBookkeeping(e *layout.Effect) bool {
	switch e.Row {
	case layout.RowSystem, layout.RowExpiry, layout.RowFieldExpiry, layout.RowGarbage,
		layout.RowResult, layout.RowResultExpiry:
		return true
	case layout.RowScript:
		return e.Section == byteCountRow[1] && string(e.Name) == byteCountRow[2:]
	default:
		return false
	}
}

// byteCountRow changes with every write if there is a size limit.
var byteCountRow = string(layout.SettingRow(layout.ByteCountSetting))
