package collection

import (
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// A collection that becomes tiny is packed again, because only then does each record have its whole
// value for the change feed, salvage and exports, and a hash keep its fields in order.
//
// The meta row does not say whether the elements fit. So that a short queue or a job's hash is not
// scanned needlessly, [kv.RowSizes] remembers the elements last written or found too large.
const (
	repackElements = kv.RememberedRows
	repackBytes    = 256
)

// mayRepack reports whether it is worth reading the elements to pack them again.
func (h *head) mayRepack() bool {
	if h.id == 0 || !h.shrunk || h.n == 0 || h.n > repackElements {
		return false
	}
	if h.hasRemoved() || h.MayHaveLongMembers() {
		return false
	}
	sizes := h.txn.RowSizes(h.id)
	rows, bytes := sizes.Total()
	if rows > h.n { // some were removed as a range, or their record was discarded
		sizes.Reset()
		return true
	}
	return bytes <= repackBytes
}

// noteRow remembers and returns about how many bytes the element in a row would take if packed.
func (h *head) noteRow(name []byte, valueBytes int) int {
	const memberOffset = 1 + 4 // after the kind and the hash
	if !h.isPackable(name) {
		return 0
	}
	size := 1 + valueBytes
	if h.typ != kv.TypeList {
		size += len(name) - memberOffset
	}
	h.txn.RowSizes(h.id).Set(name, size)
	return size
}

func (h *head) noteDeletion(name []byte) {
	if h.isPackable(name) {
		h.shrunk = true
		h.txn.RowSizes(h.id).Delete(name)
	}
}

func (h *head) isPackable(name []byte) bool { return h.typ != kv.TypeStream && layout.IsElement(name) }
