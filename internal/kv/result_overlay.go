package kv

import (
	"slices"
	"strings"

	"repld/wal"
)

// maxKeptResults limits the applied slots in a [resultOverlay] to a few megabytes.
const maxKeptResults = 1 << 15

// pendingResult is the latest change to the result for one ID. Its Reply points into the payload of
// its record.
type pendingResult struct {
	txnResult
	lsn wal.LSN // 0 once it is applied; then it has no Reply
}

// resultOverlay holds the in-flight results of idempotent writes. The entry of a reply slot stays
// until the slot expires, so that overwriting it needs no read and no allocation.
type resultOverlay struct {
	byID     map[string]*pendingResult
	inflight []inflightResult // in LSN order
}

type inflightResult struct {
	lsn    wal.LSN
	change *pendingResult
}

func (o *resultOverlay) add(lsn wal.LSN, list []txnResult) {
	for i := range list {
		p := o.byID[list[i].id]
		if p == nil {
			p = new(pendingResult)
			o.byID[list[i].id] = p
		}
		p.txnResult, p.lsn = list[i], lsn
		o.inflight = append(o.inflight, inflightResult{lsn, p})
	}
}

// get returns the in-flight change to the result for id, or nil.
func (o *resultOverlay) get(id []byte) *pendingResult {
	if p := o.byID[string(id)]; p != nil && p.lsn != 0 {
		return p
	}
	return nil
}

// latest yields the last in-flight change to each result. One may appear twice.
func (o *resultOverlay) latest(yield func(*pendingResult) bool) {
	for _, x := range o.inflight {
		if x.lsn == x.change.lsn && !yield(x.change) {
			return
		}
	}
}

func (o *resultOverlay) dropUpTo(lsn wal.LSN) {
	n := 0
	for ; n < len(o.inflight) && o.inflight[n].lsn <= lsn; n++ {
		p := o.inflight[n].change
		if p.lsn != o.inflight[n].lsn {
			continue // superseded
		}
		p.lsn, p.result.Reply = 0, nil
		if p.deleted || !strings.HasPrefix(p.id, slotPrefix) || len(o.byID) > maxKeptResults {
			delete(o.byID, p.id)
		}
	}
	o.inflight = slices.Delete(o.inflight, 0, n)
}
