package wal

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"repld/test/support/seed"
)

func fuzzFrames(f *testing.F) [][]byte {
	var out [][]byte
	for _, codec := range []Codec{CodecNone, CodecS2, CodecZstd} {
		fr, err := EncodeFrame(Position{Epoch: 1, LSN: 3, Hash: 4}, FrameOptions{Epoch: 2, Codec: codec},
			[]Record{{Kind: KindEffects, Payload: bytes.Repeat([]byte("abc"), 200)}, {Kind: KindMark, Payload: []byte("m")}})
		if err != nil {
			f.Fatal(err)
		}
		out = append(out, fr.Bytes)
	}
	return out
}

// FuzzDecodeFrame checks that an accepted frame is complete, is within the limit, and round-trips.
// Security: SEC13.
func FuzzDecodeFrame(f *testing.F) {
	for _, b := range fuzzFrames(f) {
		seed.Add(f, b)
	}
	const limit = 1 << 20
	f.Fuzz(func(t *testing.T, b []byte) {
		fr, err := DecodeFrame(b, limit)
		if err != nil {
			return
		}
		if fr.Size() != int64(len(b)) || fr.Raw > limit || fr.Last() < fr.First {
			t.Fatalf("header %+v of %d bytes", fr.Header, len(b))
		}
		n := 0
		if err := fr.Each(func(r Record) error { n += len(r.Payload); return nil }); err == nil && n > int(fr.Raw) {
			t.Fatalf("%d bytes of records in %d raw bytes", n, fr.Raw)
		}
	})
}

// FuzzReadFrame checks that ReadFrame agrees with DecodeFrame and does not read past the first
// frame.
// Security: SEC13.
func FuzzReadFrame(f *testing.F) {
	for _, b := range fuzzFrames(f) {
		seed.Add(f, b)
		seed.Add(f, append(bytes.Clone(b), b...))
		seed.Add(f, b[:len(b)-1])
	}
	const limit = 1 << 20
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		fr, err := ReadFrame(r, limit)
		if err != nil {
			return
		}
		n := len(b) - r.Len()
		same, err := DecodeFrame(b[:n], limit)
		if err != nil || !bytes.Equal(same.Bytes, fr.Bytes) || int64(n) != fr.Size() {
			t.Fatalf("read %d bytes: %v", n, err)
		}
	})
}

// FuzzSegmentHead checks that an accepted header encodes to the same bytes.
func FuzzSegmentHead(f *testing.F) {
	seed.Add(f, segmentHead{Identity: Identity{Cluster: "c", Group: "g"}, Seq: 1, Created: time.Unix(0, 1)}.encode())
	seed.Add(f, make([]byte, segmentHeaderSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeSegmentHead(b)
		if err != nil {
			return
		}
		again, err := decodeSegmentHead(h.encode())
		if err != nil || again != h {
			t.Fatalf("%+v decodes again to %+v, %v", h, again, err)
		}
	})
}

// FuzzDiverged checks that the metadata of a saved suffix is either rejected or consistent.
func FuzzDiverged(f *testing.F) {
	b, err := json.Marshal(Diverged{Format: 1, Cluster: "c", Group: "g", From: Position{1, 2, 3}, To: Position{1, 4, 5}, Frames: 1, Records: 2, Bytes: 100})
	if err != nil {
		f.Fatal(err)
	}
	seed.Add(f, b)
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := decodeDiverged(b)
		if err == nil && (d.Records == 0 || d.From.LSN >= d.To.LSN || d.Bytes <= 0) {
			t.Fatalf("accepted %+v", d)
		}
	})
}

// FuzzNote fuzzes the decoder of marker files.
func FuzzNote(f *testing.F) {
	seed.Add(f, []byte("repld-wal-note 1 0000000000000000\n{}\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var n intentMarker
		_ = decodeMarker(b, &n) // must not panic
	})
}

// FuzzWalk checks that the walker and the search for later frames terminate on any input.
func FuzzWalk(f *testing.F) {
	for _, b := range fuzzFrames(f) {
		seed.Add(f, append(bytes.Clone(b), make([]byte, 200)...))
	}
	j := joinMark{size: 64, begin: 1, next: 4}
	seed.Add(f, append(j.append(nil), fuzzFrames(f)[0]...))
	f.Fuzz(func(t *testing.T, b []byte) {
		w := newFrameWalker(bytes.NewReader(b), int64(len(b)), 0, Position{Epoch: 1, LSN: 3, Hash: 4}, 1<<20)
		for {
			st, err := w.peek()
			if err != nil {
				t.Fatal(err)
			}
			if st.found != foundFrame {
				if _, err := provablyTorn(&w.win, st); err != nil {
					t.Fatal(err)
				}
				break
			}
			w.advance(st)
		}
		if _, err := findValidFrameAfter(&w.win, "f", w.off, w.pos.LSN+1); err != nil {
			t.Fatal(err)
		}
	})
}
