package feed

import (
	"math"
	"strconv"
	"strings"

	"repld/wal"
)

// ID is a place in the history of a group: behind a change, or behind all changes of a record. As text it is the id of an entry of a stream, LSN-SEQ with SEQ = epoch·2³² + number of the change.
type ID struct {
	LSN    wal.LSN
	Epoch  wal.Epoch // of the record; 0 is not known, and not looked at
	Change uint32    // of the record's, from 0 on; All: behind them
}

// All is the number behind all changes of a record.
const All = math.MaxUint32

// After is the place behind a position.
func After(p wal.Position) ID { return ID{p.LSN, p.Epoch, All} }

// String returns the id as ParseID reads it.
func (id ID) String() string {
	return strconv.FormatUint(uint64(id.LSN), 10) + "-" + strconv.FormatUint(uint64(id.Epoch)<<32|uint64(id.Change), 10)
}

// ParseID reads an id, or an LSN alone, which is the place before that record.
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
