package wal

import "bytes"

// validFrameAfter describes a valid frame found after the apparent end of the log.
type validFrameAfter struct {
	File   string
	Offset int64
	First  LSN
	Last   LSN
	// SameWrite is true if the frame was written together with the missing data. It then does not
	// prove that the missing data was durable.
	SameWrite bool
}

// findValidFrameAfter searches every byte offset from off on for a valid frame with LSN ≥ expected.
// It returns the first such frame that belongs to another write, or else one of the same write.
//
// Frames with lower LSNs are stale data in a recycled segment. They are skipped entirely, so that
// bytes in a client value are not mistaken for a frame. See hasNestedFrame for stale frames whose
// start has been overwritten.
func findValidFrameAfter(win *fileWindow, file string, off int64, expected LSN) (*validFrameAfter, error) {
	var weak *validFrameAfter
	for {
		h, at, err := nextHeader(win, off)
		if err != nil || at < 0 {
			return weak, err
		}
		off = at
		if ok, err := isValidFrame(win, off, h); err != nil {
			return nil, err
		} else if !ok {
			off++
			continue
		}
		if h.First >= expected {
			l := &validFrameAfter{File: file, Offset: off, First: h.First, Last: h.Last()}
			if l.SameWrite, err = sameWrite(win, off, h.First, expected); err != nil {
				return nil, err
			}
			if !l.SameWrite {
				return l, nil
			}
			weak = l
		}
		off += h.Size()
	}
}

// nextHeader returns the first valid frame header at or after off, and its offset, which is -1 if
// there is none. It does not check the payload.
func nextHeader(win *fileWindow, off int64) (h Header, at int64, err error) {
	for {
		b, err := win.bytesWithReadahead(off, HeaderSize)
		if err != nil || len(b) < HeaderSize {
			return h, -1, err
		}
		i := bytes.Index(b, []byte(frameMagic))
		if i < 0 {
			off += int64(len(b) - len(frameMagic) + 1)
			continue
		}
		off += int64(i)
		if b, err = win.bytes(off, HeaderSize); err != nil {
			return h, -1, err
		}
		if h, err := DecodeHeader(b); err == nil {
			return h, off, nil
		}
		off++
	}
}

// isValidFrame reports whether the frame at off is complete and matches the hash in its header h.
// It does not check that the frame continues the chain.
func isValidFrame(win *fileWindow, off int64, h Header) (bool, error) {
	if off+h.Size() > win.limit {
		return false, nil
	}
	b, err := win.bytes(off, int(h.Size()))
	if err != nil || int64(len(b)) < h.Size() {
		return false, err
	}
	return chainHash(h.Prev, b, b[HeaderSize:]) == h.Hash, nil
}

// hasNestedFrame reports whether a frame in the segment contains another frame header, which a
// client can store as a value. Such a segment must not be recycled: once the start of the outer
// frame is overwritten, the inner one looks like a valid frame after corruption.
func hasNestedFrame(win *fileWindow) (bool, error) {
	end := int64(0)
	for off := int64(segmentHeaderSize); ; off++ {
		h, at, err := nextHeader(win, off)
		if err != nil || at < 0 {
			return false, err
		}
		if at < end {
			return true, nil
		}
		off, end = at, at+h.Size()
	}
}

// mayHoldFrame reports whether f may make hasNestedFrame true. A large frame is not searched, since
// its commit would wait for that.
func mayHoldFrame(f *Frame) bool {
	return len(f.Bytes) > 4*DefaultFrameBytes || bytes.Contains(f.Bytes[1:], []byte(frameMagic))
}

// sameWrite reports whether the frame at off was part of the same write as the record with LSN
// expected.
func sameWrite(win *fileWindow, off int64, first, expected LSN) (bool, error) {
	if off < segmentHeaderSize+HeaderSize {
		return false, nil
	}
	b, err := win.bytes(off-HeaderSize, HeaderSize)
	if err != nil {
		return false, err
	}
	j, ok := decodeJoinMark(b)
	return ok && j.next == first && j.begin <= expected, nil
}

// provablyTorn reports whether the bytes of an invalid frame prove that its write never completely
// reached the disk, and so was never synced or acknowledged. It relies on two properties of disks:
// 512-byte sectors are written atomically, and bit rot does not turn a run of bytes into zeros.
func provablyTorn(win *fileWindow, s peekedFrame) (bool, error) {
	b, err := win.bytes(s.off, HeaderSize)
	if err != nil || len(b) < HeaderSize {
		return false, err
	}
	if cut := int(sector - s.off%sector); cut < HeaderSize && tornHeader(b[:cut], b[cut:]) {
		return true, nil
	}
	if !s.headOK {
		return false, nil
	}
	end := s.off + s.head.Size()
	if b, err = win.bytes(end, HeaderSize); err != nil {
		return false, err
	}
	if len(b) == HeaderSize && !allZero(b) && !startsWithFrameOrMark(b) {
		return true, nil // the write's terminator is missing
	}
	if s.head.Codec == CodecNone {
		return false, nil // zeros may be client data; looksTorn rules that out only if compressed
	}
	return hasZeroSector(win, s.off+HeaderSize, end)
}

// tornHeader reports whether one part of a header that spans two sectors still holds the previous
// write's zero terminator.
func tornHeader(a, b []byte) bool {
	const enough = 4 // bytes of the leading magic or the trailing hash
	zeroA, zeroB := allZero(a), allZero(b)
	return zeroA && !zeroB && len(a) >= enough || zeroB && !zeroA && len(b) >= enough
}

// startsWithFrameOrMark reports whether b starts with a frame header or a join mark, as a later
// write would.
func startsWithFrameOrMark(b []byte) bool {
	_, err := DecodeHeader(b)
	_, ok := decodeJoinMark(b)
	return err == nil || ok
}

// hasZeroSector reports whether [off, end) is all zeros within any one sector. It ignores partial
// sectors that are too short to be conclusive.
func hasZeroSector(win *fileWindow, off, end int64) (bool, error) {
	for off < end {
		next := min(end, off-off%sector+sector)
		b, err := win.bytes(off, int(next-off))
		if err != nil {
			return false, err
		}
		if len(b) >= HeaderSize && allZero(b) {
			return true, nil
		}
		off = next
	}
	return false, nil
}

// looksTorn reports whether hasZeroSector could match a compressed payload at some file offset: the
// payload contains a sector's worth of zeros, or ends in HeaderSize zeros. Such zeros can be client
// data, because compressors copy the input that they skip, so they would not prove a torn write.
func looksTorn(stored []byte) bool {
	const zero = "\x00"
	for i := sector - 1; i < len(stored); i += sector { // any such run covers one of these bytes
		if stored[i] != 0 {
			continue
		}
		begin, end := len(bytes.TrimRight(stored[:i], zero)), len(stored)-len(bytes.TrimLeft(stored[i:], zero))
		if end-begin >= sector {
			return true
		}
	}
	return len(stored)-len(bytes.TrimRight(stored, zero)) >= HeaderSize
}
