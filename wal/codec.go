package wal

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"repld/internal/base/largevalue"
)

// Codec identifies the compression of a frame's payload.
type Codec uint8

// The supported codecs. Zero is not a valid codec, so that zeroed bytes and unset options are
// detected.
const (
	CodecNone Codec = 1
	CodecS2   Codec = 2
	CodecZstd Codec = 3
)

// minCompressBytes is the smallest payload that is compressed. In measurements, compressing smaller
// ones saved too few bytes to be worth the time.
const minCompressBytes = 256

// String returns the codec's name as used in the configuration and in dumps.
func (c Codec) String() string {
	switch c {
	case CodecNone:
		return "none"
	case CodecS2:
		return "s2"
	case CodecZstd:
		return "zstd"
	}
	return fmt.Sprintf("codec-%d", uint8(c))
}

// ParseCodec is the inverse of Codec.String.
func ParseCodec(s string) (Codec, error) {
	for _, c := range []Codec{CodecNone, CodecS2, CodecZstd} {
		if c.String() == s {
			return c, nil
		}
	}
	return 0, fmt.Errorf("codec %q: want none, s2 or zstd", s)
}

// compressor compresses frame payloads into a reusable buffer. It is not safe for concurrent use.
type compressor struct {
	codec   Codec
	scratch []byte
	zstd    *zstd.Encoder
}

func newCompressor(c Codec) (*compressor, error) {
	comp := &compressor{codec: c}
	if c == CodecZstd {
		enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
		if err != nil {
			return nil, fmt.Errorf("zstd encoder: %w", err)
		}
		comp.zstd = enc
	}
	return comp, nil
}

// compress returns new memory with HeaderSize reserved bytes and the compressed payload. It
// returns nil if raw is small or does not shrink, or if recovery could mistake the compressed form
// for a torn write.
func (c *compressor) compress(raw []byte) []byte {
	if c.codec == CodecNone || len(raw) < minCompressBytes {
		return nil
	}
	usable := func(stored []byte) bool { return len(stored) < len(raw) && !looksTorn(stored) }
	var out []byte
	switch {
	case c.codec == CodecZstd:
		out = c.zstd.EncodeAll(raw, c.scratch[:0])
	case len(raw) >= largevalue.Threshold:
		if out = encodeLarge(make([]byte, HeaderSize), raw); out == nil || !usable(out[HeaderSize:]) {
			return nil
		}
		return out
	default:
		//lint:ignore SA1019 S2 is part of the log's format
		out = s2.Encode(c.scratch[:cap(c.scratch)], raw)
	}
	if cap(out) > cap(c.scratch) && cap(out) <= 2*s2.MaxEncodedLen(DefaultFrameBytes) {
		c.scratch = out[:0]
	}
	if !usable(out) {
		return nil
	}
	return largevalue.Append(make([]byte, HeaderSize, HeaderSize+len(out)+HeaderSize), out)
}

// decoderPool caches the zstd decoders of one log. The pool is not global, because a decoder
// created inside a synctest bubble must not be used outside it. A nil pool creates a decoder for
// each frame.
type decoderPool struct{ pool sync.Pool }

func (d *decoderPool) get() (*zstd.Decoder, error) {
	if d != nil {
		if dec, ok := d.pool.Get().(*zstd.Decoder); ok {
			return dec, nil
		}
	}
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(MaxFrameBytes))
}

func (d *decoderPool) put(dec *zstd.Decoder) {
	if d != nil {
		d.pool.Put(dec)
	} else {
		dec.Close()
	}
}

// decompress returns the raw payload of a frame whose checksum has been verified, reusing buf if it
// is large enough. It allocates only the size given in the header, and only after checking that the
// compressed data declares the same size.
func decompress(h Header, stored []byte, d *decoderPool, buf []byte) ([]byte, error) {
	switch h.Codec {
	case CodecNone:
		return stored, nil
	case CodecS2:
		if n, err := s2.DecodedLen(stored); err != nil || n != int(h.Raw) {
			return nil, fmt.Errorf("%w: s2 payload of frame at LSN %d declares %d raw bytes: want %d", ErrCorrupt, h.First, n, h.Raw)
		}
		if h.Raw >= largevalue.Threshold {
			return decodeLarge(h, stored, rawBuffer(buf, h))
		}
		raw, err := s2.Decode(rawBuffer(buf, h), stored)
		if err != nil {
			return nil, fmt.Errorf("%w: frame at LSN %d: %w", ErrCorrupt, h.First, err)
		}
		return raw, nil
	case CodecZstd:
		return decompressZstd(h, stored, d, buf)
	}
	return nil, fmt.Errorf("%w: codec %v", ErrVersion, h.Codec)
}

// rawBuffer returns a buffer for the raw payload, reusing buf if it is large enough.
func rawBuffer(buf []byte, h Header) []byte {
	if cap(buf) < int(h.Raw) {
		return make([]byte, h.Raw)
	}
	return buf[:h.Raw]
}

func decompressZstd(h Header, stored []byte, d *decoderPool, buf []byte) ([]byte, error) {
	var zh zstd.Header
	if err := zh.Decode(stored); err != nil || !zh.HasFCS || zh.FrameContentSize != uint64(h.Raw) {
		return nil, fmt.Errorf("%w: zstd payload of frame at LSN %d declares %d raw bytes: want %d", ErrCorrupt, h.First, zh.FrameContentSize, h.Raw)
	}
	dec, err := d.get()
	if err != nil {
		return nil, fmt.Errorf("zstd decoder: %w", err)
	}
	defer d.put(dec)
	raw, err := dec.DecodeAll(stored, rawBuffer(buf, h)[:0])
	if err != nil || len(raw) != int(h.Raw) {
		return nil, fmt.Errorf("%w: zstd payload of frame at LSN %d has %d raw bytes: want %d (%v)", ErrCorrupt, h.First, len(raw), h.Raw, err)
	}
	return raw, nil
}
