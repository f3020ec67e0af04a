package json

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
)

// The major types of CBOR (RFC 8949).
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// maxCBORDepth only bounds the recursion. document.Normalize enforces the limit of documents.
const maxCBORDepth = 256

var errCBOR = errors.New("invalid or unsupported CBOR")

// decodeCBOR converts CBOR with definite lengths to a document, and keeps the order of members.
func decodeCBOR(data []byte) ([]byte, error) {
	d := cborDecoder{in: data}
	err := d.value(0)
	if err == nil && len(d.in) > 0 {
		err = errCBOR
	}
	if err != nil {
		return nil, err
	}
	return document.Normalize(d.out)
}

// cborDecoder consumes in, and appends JSON text to out.
type cborDecoder struct{ in, out []byte }

// cborHead is the beginning of a data item.
type cborHead struct {
	major byte
	arg   uint64
	width int // bytes of arg after the first byte of the item
}

func (d *cborDecoder) take(n uint64) ([]byte, error) {
	if n > uint64(len(d.in)) {
		return nil, errCBOR
	}
	b := d.in[:n]
	d.in = d.in[n:]
	return b, nil
}

func (d *cborDecoder) head() (h cborHead, err error) {
	const oneByte, eightBytes = 24, 27
	b, err := d.take(1)
	if err != nil {
		return h, err
	}
	h.major = b[0] >> 5
	switch info := b[0] & 31; {
	case info < oneByte:
		h.arg = uint64(info)
	case info <= eightBytes:
		h.width = 1 << (info - oneByte)
	default:
		return h, errCBOR
	}
	b, err = d.take(uint64(h.width))
	for _, c := range b {
		h.arg = h.arg<<8 | uint64(c)
	}
	return h, err
}

func (d *cborDecoder) value(depth int) error {
	h, err := d.head()
	if err != nil || depth > maxCBORDepth {
		return errCBOR
	}
	switch h.major {
	case cborUnsigned:
		d.out = strconv.AppendUint(d.out, h.arg, 10)
		return nil
	case cborNegative:
		if h.arg > math.MaxInt64 {
			return errCBOR
		}
		d.out = strconv.AppendInt(d.out, -1-int64(h.arg), 10)
		return nil
	case cborText:
		text, err := d.take(h.arg)
		if err != nil || !utf8.Valid(text) {
			return errCBOR
		}
		d.out = document.AppendString(d.out, text)
		return nil
	case cborArray:
		return d.sequence("[]", h.arg, func() error { return d.value(depth + 1) })
	case cborMap:
		return d.sequence("{}", h.arg, func() error { return d.member(depth + 1) })
	case cborTag:
		return d.typedArray(h.arg)
	case cborSimple:
		return d.simple(h)
	}
	return errCBOR
}

// sequence writes n elements between two brackets.
func (d *cborDecoder) sequence(brackets string, n uint64, element func() error) error {
	d.out = append(d.out, brackets[0])
	for i := range n {
		if i > 0 {
			d.out = append(d.out, ',')
		}
		if err := element(); err != nil {
			return err
		}
		if err := commands.CheckModuleValueSize(len(d.out)); err != nil {
			return err
		}
	}
	d.out = append(d.out, brackets[1])
	return nil
}

// member leaves a name that is not a string to document.Normalize, which refuses it.
func (d *cborDecoder) member(depth int) error {
	if err := d.value(depth); err != nil {
		return err
	}
	d.out = append(d.out, ':')
	return d.value(depth)
}

// simple writes a literal or a float. An encoder may narrow a float if that is exact, so the width
// of a single one does not tell its precision.
func (d *cborDecoder) simple(h cborHead) error {
	const simpleFalse, simpleNull = 20, 22
	switch {
	case h.width == 0 && h.arg >= simpleFalse && h.arg <= simpleNull:
		d.out = append(d.out, [...]string{"false", "true", "null"}[h.arg-simpleFalse]...)
		return nil
	case h.width == 2:
		return d.float(float16(uint16(h.arg)), document.Float64)
	case h.width == 4:
		return d.float(float64(math.Float32frombits(uint32(h.arg))), document.Float64)
	case h.width == 8:
		return d.float(math.Float64frombits(h.arg), document.Float64)
	}
	return errCBOR
}

func (d *cborDecoder) float(f float64, p document.Precision) error {
	f, err := p.Round(f)
	d.out = document.AppendFloat(d.out, f)
	return err
}

// The tags of little-endian arrays of numbers (RFC 8746), and that of Redis for bfloat16.
const (
	tagUint8, tagUint16, tagUint32, tagUint64 = 64, 69, 70, 71
	tagInt8, tagInt16, tagInt32, tagInt64     = 72, 77, 78, 79
	tagFloat16, tagFloat32, tagFloat64        = 84, 85, 86
	tagBFloat16                               = 65536
)

var elementBytes = map[uint64]uint64{
	tagUint8: 1, tagUint16: 2, tagUint32: 4, tagUint64: 8,
	tagInt8: 1, tagInt16: 2, tagInt32: 4, tagInt64: 8,
	tagFloat16: 2, tagFloat32: 4, tagFloat64: 8, tagBFloat16: 2,
}

func (d *cborDecoder) typedArray(tag uint64) error {
	width := elementBytes[tag]
	h, err := d.head()
	if err != nil || width == 0 || h.major != cborBytes || h.arg%width != 0 {
		return fmt.Errorf("%w: tag %d", errCBOR, tag)
	}
	return d.sequence("[]", h.arg/width, func() error {
		b, err := d.take(width)
		if err != nil {
			return err
		}
		return d.typedElement(tag, b)
	})
}

// typedElement writes one number of an array.
func (d *cborDecoder) typedElement(tag uint64, b []byte) error {
	var bits uint64
	for i, c := range b {
		bits |= uint64(c) << (8 * i)
	}
	switch tag {
	case tagFloat16:
		return d.float(float16(uint16(bits)), document.Float16)
	case tagBFloat16:
		return d.float(bfloat16(uint16(bits)), document.BFloat16)
	case tagFloat32:
		return d.float(float64(math.Float32frombits(uint32(bits))), document.Float32)
	case tagFloat64:
		return d.float(math.Float64frombits(bits), document.Float64)
	case tagInt8, tagInt16, tagInt32, tagInt64:
		unused := 64 - 8*len(b)
		d.out = strconv.AppendInt(d.out, int64(bits<<unused)>>unused, 10)
	default:
		d.out = strconv.AppendUint(d.out, bits, 10)
	}
	return nil
}

// float16 decodes an IEEE 754 binary16. It does not tell NaN from infinity.
func float16(bits uint16) (f float64) {
	switch exponent, fraction := int(bits>>10&31), float64(bits&1023); exponent {
	case 0:
		f = math.Ldexp(fraction, -24)
	case 31:
		f = math.Inf(1)
	default:
		f = math.Ldexp(1024+fraction, exponent-25)
	}
	return math.Copysign(f, float64(int16(bits)))
}

func bfloat16(bits uint16) float64 { return float64(math.Float32frombits(uint32(bits) << 16)) }
