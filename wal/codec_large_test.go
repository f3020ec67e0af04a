package wal

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"

	"repld/internal/base/largevalue"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// mixedPayload returns alternating runs of compressible text, random bytes and long repetitions.
func mixedPayload(seed uint64, n int) []byte {
	rng := rand.New(rand.NewPCG(seed, 1))
	b := make([]byte, 0, n)
	for len(b) < n {
		part := make([]byte, 1+rng.IntN(200_000))
		switch rng.IntN(4) {
		case 0:
			for i := range part {
				part[i] = byte(rng.Uint32())
			}
		case 1:
			for i := range part {
				part[i] = "the log of a node "[rng.IntN(18)]
			}
		case 2:
			if len(b) > 0 {
				part = bytes.Clone(b[rng.IntN(len(b)):])
			}
		}
		b = append(b, part[:min(len(part), n-len(b))]...)
	}
	return b
}

// The standard S2 decoder reads a payload that was compressed in chunks, and decodeLarge reads one
// that was compressed in a single call.
func TestLargePayloadIsS2Compatible(t *testing.T) {
	testenv.Long(t)
	for seed := range uint64(6) {
		raw := mixedPayload(seed, largevalue.Threshold+int(seed)*2_700_001)
		out := encodeLarge(nil, raw)
		if out == nil {
			t.Fatal("does not shrink")
		}
		if got, err := s2.Decode(nil, out); err != nil || !bytes.Equal(got, raw) {
			t.Fatalf("seed %d: another decoder does not read it: %v", seed, err)
		}
		//lint:ignore SA1019 S2 is part of the log's format
		for name, stored := range map[string][]byte{"in pieces": out, "in one piece": s2.Encode(nil, raw), "better": s2.EncodeBetter(nil, raw), "snappy": s2.EncodeSnappy(nil, raw)} {
			got, err := decodeLarge(Header{}, stored, make([]byte, len(raw)))
			if err != nil || !bytes.Equal(got, raw) {
				t.Fatalf("seed %d, %s: %v", seed, name, err)
			}
		}
	}
	if out := encodeLarge(nil, randomBytes(rand.New(rand.NewPCG(1, 2)), 12<<20)); out != nil {
		t.Errorf("noise of %d bytes became %d", 12<<20, len(out))
	}
}

// FuzzDecodeOperations checks that both decoders accept the same inputs and produce the same
// output.
func FuzzDecodeOperations(f *testing.F) {
	for n := range uint64(8) {
		//lint:ignore SA1019 S2 is part of the log's format
		seed.Add(f, s2.Encode(nil, mixedPayload(n, 3000)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := s2.DecodedLen(b)
		if err != nil || n > 1<<20 {
			return
		}
		want, err := s2.Decode(nil, b)
		got, own := decodeLarge(Header{}, b, make([]byte, n))
		if (err == nil) != (own == nil) || err == nil && !bytes.Equal(got, want) {
			t.Fatalf("s2 says %v, this decoder %v", err, own)
		}
	})
}

func BenchmarkLargePayload(b *testing.B) {
	raw := mixedPayload(1, 32<<20)
	out := encodeLarge(nil, raw)
	dst := make([]byte, len(raw))
	b.Run("encode", func(b *testing.B) {
		b.SetBytes(int64(len(raw)))
		for b.Loop() {
			encodeLarge(nil, raw)
		}
	})
	b.Run("decode", func(b *testing.B) {
		b.SetBytes(int64(len(raw)))
		for b.Loop() {
			_, _ = decodeLarge(Header{}, out, dst)
		}
	})
	b.Run("s2", func(b *testing.B) {
		b.SetBytes(int64(len(raw)))
		for b.Loop() {
			_, _ = s2.Decode(dst, out)
		}
	})
}
