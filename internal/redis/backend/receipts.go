package backend

import "repld/wal"

// ReceiptVerdict says whether a receipt's write is in a node's history.
type ReceiptVerdict string

// Verdicts.
const (
	VerdictIn ReceiptVerdict = "in"
	// The history has another record there: the write was lost or discarded.
	VerdictNotIn ReceiptVerdict = "not-in"
	// This node's log was trimmed past the position, or has not reached it.
	VerdictUnknown ReceiptVerdict = "unknown"
)

// ReceiptChecker is a Backend that issues and checks durability receipts.
type ReceiptChecker interface {
	// Receipt returns the position of the frame that holds a committed record, with the record's
	// LSN.
	Receipt(lsn wal.LSN) (wal.Position, error)
	// InHistory reports whether a receipt belongs to this node's history, and gives the reason.
	InHistory(p wal.Position) (ReceiptVerdict, string)
}
