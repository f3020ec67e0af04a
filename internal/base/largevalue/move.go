package largevalue

// Move is like [Append], but leaves the contents of from undefined. It returns the pages of a large
// slice to the operating system as it copies them. The former copies of a growing buffer would
// otherwise stay resident, and take twice as much as the buffer itself.
func Move(b, from []byte) []byte {
	if len(from) < Threshold {
		return append(b, from...)
	}
	for b = Grow(b, len(from)); len(from) > 0; {
		n := min(len(from), ChunkSize)
		b = appendChunk(b, from[:n])
		releasePages(from[:n])
		from = from[n:]
	}
	return b
}
