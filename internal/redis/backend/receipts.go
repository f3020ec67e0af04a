package backend

import "repld/wal"

// Verdict says whether a receipt's write is in a node's history.
type Verdict string

// Verdicts.
const (
	VerdictIn      Verdict = "in"
	VerdictNotIn   Verdict = "not-in"  // this history holds something else there: the write was lost, or given up
	VerdictUnknown Verdict = "unknown" // this node's log does not reach there: it was trimmed, or has not come so far
)

// Historian is a Backend that knows receipts.
type Historian interface {
	// Receipt returns the position of the frame that holds a committed record, with the record's LSN.
	Receipt(lsn wal.LSN) (wal.Position, error)
	// InHistory says whether a receipt is of this node's history, and why.
	InHistory(p wal.Position) (Verdict, string)
}
