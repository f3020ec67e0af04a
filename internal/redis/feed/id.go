package feed

import (
	"math"
	"strconv"
	"strings"

	"repld/wal"
)

// ID is a position in a group's history: just after one change, or after all changes of a record.
// Its text form is the stream entry ID LSN-SEQ, where SEQ = epoch·2³² + the index of the change.
type ID struct {
	LSN    wal.LSN
	Epoch  wal.Epoch // epoch of the record; 0 means unknown and is not checked
	Change uint32    // zero-based index in the record, or All
}

// All is the value of ID.Change for the position after all changes of a record.
const All = math.MaxUint32

// IDAfter returns the ID just after the log position p.
func IDAfter(p wal.Position) ID { return ID{p.LSN, p.Epoch, All} }

// String formats id in the form that ParseID accepts.
func (id ID) String() string {
	return strconv.FormatUint(uint64(id.LSN), 10) + "-" + strconv.FormatUint(uint64(id.Epoch)<<32|uint64(id.Change), 10)
}

// ParseID parses an ID. A bare LSN means the position just before that record.
func ParseID(text string) (id ID, ok bool) {
	first, second, _ := strings.Cut(text, "-")
	lsn, err := strconv.ParseUint(first, 10, 64)
	if err != nil {
		return id, false
	}
	if second == "" && first == text || second == "0" {
		if lsn > 0 {
			lsn--
		}
		return ID{LSN: wal.LSN(lsn), Change: All}, true
	}
	seq, err := strconv.ParseUint(second, 10, 64)
	return ID{wal.LSN(lsn), wal.Epoch(seq >> 32), uint32(seq)}, err == nil && seq>>32 > 0
}
