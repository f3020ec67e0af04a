package layout

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/base/largevalue"
)

// minSupersededBytes is the size of the smallest value that DropSuperseded looks at.
const minSupersededBytes = 128

// DropSuperseded removes most of the large values that a later operation of a batch overwrites, and
// returns the batch and their number. It works in place, and keeps the order. Each record holds
// whole rows, so a batch has many versions of a busy index node, bitmap chunk or HyperLogLog.
func DropSuperseded(batch []byte) (_ []byte, dropped uint32) {
	if len(batch) > largevalue.Threshold { // a copy could not be preempted
		return batch, 0
	}
	offsets := appendSuperseded(make([]uint32, 0, 256), batch)
	if len(offsets) == 0 {
		return batch, 0
	}
	slices.Sort(offsets)
	kept := batch[:offsets[0]]
	for i, at := range offsets {
		end := uint32(len(batch))
		if i+1 < len(offsets) {
			end = offsets[i+1]
		}
		_, following, _ := NextOperation(batch[at:end])
		kept = append(kept, following...)
	}
	return kept, uint32(len(offsets))
}

// appendSuperseded appends the offsets of the operations to drop. It misses one if another key has
// taken its slot.
func appendSuperseded(offsets []uint32, batch []byte) []uint32 {
	var latest [1024]uint32 // offsets, by the hash of the key
	for rest := batch[BatchHeader:]; len(rest) > 0; {
		op, after, err := NextOperation(rest)
		if err != nil {
			break
		}
		if op.Kind == KindSet && len(op.Value) >= minSupersededBytes {
			slot := &latest[xxhash.Sum64(op.Key)%uint64(len(latest))]
			if *slot != 0 && bytes.Equal(opRef{offset: *slot}.key(batch), op.Key) {
				offsets = append(offsets, *slot)
			}
			*slot = uint32(len(batch) - len(rest))
		}
		rest = after
	}
	return offsets
}
