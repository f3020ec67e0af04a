package kv

const (
	// largeReadBytes is the size above which a read asks for memory. String chunks are smaller.
	largeReadBytes = 128 << 10
	// rowCopies counts the block that holds a row, and the copy of the reader or its caller.
	rowCopies = 2
)

// LimitReads has reserve called with the memory of each large value, before that is copied or
// returned. An error of reserve fails the read. nil, with which each view begins, means no limit.
func (r *stateReader) LimitReads(reserve func(bytes int) error) {
	r.reserve = reserve
	r.loan = cacheLoan{}
}

// LimitReads is like that of a [ReadView]. The caller must remove the limit before the record ends.
func (t *Txn) LimitReads(reserve func(bytes int) error) { t.q.reader.LimitReads(reserve) }

// reserveValue asks for the memory of so many copies of a value of n bytes.
func (r *stateReader) reserveValue(n, copies int) error {
	if n <= largeReadBytes || r.reserve == nil {
		return nil
	}
	return r.reserve(n * copies)
}
