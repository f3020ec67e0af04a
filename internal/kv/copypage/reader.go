package copypage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"repld/internal/kv/layout"
)

// ErrMalformed means that no [Writer] of this version has produced a page.
var ErrMalformed = errors.New("malformed page")

// Each calls fn for the operations of a page, until it returns an error. Their slices alias the
// page. It does not look into names and values.
func Each(page []byte, fn func(Op) error) error {
	var place Place
	selected := false
	for d := (decoder{rest: page}); len(d.rest) > 0; {
		at, op := len(page)-len(d.rest), d.next()
		switch {
		case d.failed:
			return fmt.Errorf("%w: invalid operation %02x at offset %d", ErrMalformed, op.Code, at)
		case op.Code == selectKey:
			place, selected = Place{Database: op.Place.Database, Key: op.Name}, true
			continue
		case !selected && (op.Code.hasPlace() || op.Code == selectGroup), place.InGroup && (op.Code == Put || op.Code == Delete):
			return fmt.Errorf("%w: no key is selected for operation %02x at offset %d", ErrMalformed, op.Code, at)
		case op.Code == selectGroup:
			place.InGroup, place.Group = true, op.Name
			continue
		case op.Code.hasPlace():
			op.Place = place
		}
		if err := fn(op); err != nil {
			return err
		}
	}
	return nil
}

// decoder reads fields. Once one is truncated or out of range, failed stays set.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) next() Op {
	op := Op{Code: Code(d.byteIn(byte(selectKey), byte(NoShared)))}
	switch op.Code {
	case selectKey:
		op.Place.Database = int(d.byteIn(0, layout.Databases-1))
	case Put:
		op.Whole = d.byteIn(0, 1) == 1
		op.Type = layout.Type(d.byteIn(byte(layout.TypeString), byte(layout.MaxType)))
		op.ExpireAt = d.number()
	case Script:
		op.Permanent = d.byteIn(0, 1) == 1
	default:
	}
	if op.Code.hasName() {
		op.Name = d.bytes()
	}
	if op.Code.hasValue() {
		op.Value = d.bytes()
	}
	return op
}

func (d *decoder) byteIn(lowest, highest byte) byte {
	if len(d.rest) == 0 {
		d.failed = true
		return 0
	}
	b := d.rest[0]
	d.rest, d.failed = d.rest[1:], d.failed || b < lowest || b > highest
	return b
}

func (d *decoder) number() int64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > math.MaxInt64 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

func (d *decoder) bytes() (b []byte) {
	n := d.number()
	if n > int64(len(d.rest)) {
		d.failed = true
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}
