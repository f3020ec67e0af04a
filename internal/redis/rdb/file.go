package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// Opcodes that appear between the values of a file.
const (
	opSlotImport    = 243 // Valkey: a cluster slot import; Redis: module metadata for the next key
	opSlotInfo      = 244
	opFunctionPreGA = 246
	opModule        = 247
	opIdle          = 248
	opFrequency     = 249
	opAux           = 250
	opResizeDB      = 251
	opExpireMs      = 252
	opExpire        = 253
	opDatabase      = 254
	opEnd           = 255

	typeModuleOld = 6
	typeModule    = 7
	typeArray     = 28 // Redis 8.8
)

const arrayValue = "value of the type array"

// A large value is split into parts of about this size.
const (
	partItems = 1000
	partBytes = 256 << 10
)

// Part is one unit of an RDB file: a key with its value, a chunk of a large value, or a function
// library.
type Part struct {
	DB          int
	Key         []byte
	ExpireAt    int64 // unix milliseconds, 0 = never
	First, Last bool  // whether this is the first or last part of its key
	*Object           // nil if Unknown or Library is set
	// Unknown describes a value of an unsupported type, which was skipped.
	Unknown string
	Library []byte // source code of a function library
}

// Parts calls fn for each part of a dataset, like [File.Each].
type Parts func(fn func(*Part) error) error

// File reads an RDB file of Redis or Valkey one Part at a time, so a large collection is never
// fully in memory. A string, including a collection encoded as one string, is read whole.
type File struct {
	reader
	Format string // the file header, such as REDIS0011 or VALKEY080

	// StreamDB is the database that is selected in the replication stream after the file. A replica
	// relays its master's stream and does not repeat the SELECT. It is valid after Each.
	StreamDB int
	// These are also valid after Each, which skips the definitions of search indexes.
	Producer      Producer
	SearchIndexes bool
	ByRepld       bool // a [Writer] has written the file

	aofBase bool // the file is the base of a multi-part AOF

	part    Part
	each    func(*Part) error
	stopErr error // error from each, or for an unsupported value type
}

// ErrNotRDB is returned if the input does not start with an RDB header of Redis or Valkey.
var ErrNotRDB = errors.New("not an RDB file of Redis or Valkey")

// Open reads the header of an RDB file.
func Open(r io.Reader) (*File, error) {
	f := &File{reader: reader{src: newSource(r)}}
	f.Format = string(f.take(9))
	digits := 4
	if f.valkey = len(f.Format) > 6 && f.Format[:6] == "VALKEY"; f.valkey {
		digits = 3
	}
	if f.err != nil && !errors.Is(f.err, io.ErrUnexpectedEOF) {
		return nil, f.err
	}
	if f.err != nil || !f.valkey && f.Format[:5] != "REDIS" {
		return nil, notRDBError(f.Format)
	}
	version, err := strconv.ParseUint(f.Format[9-digits:], 10, 16)
	if err != nil {
		return nil, ErrNotRDB
	}
	f.version = int(version)
	return f, nil
}

// Position returns the number of bytes consumed so far.
func (f *File) Position() int64 { return f.src.position() }

// Rest returns the input that follows the end of the RDB data. It is valid after Each has returned
// nil.
func (f *File) Rest() io.Reader {
	return io.MultiReader(&unreadBuffer{f.src}, f.src.r)
}

// unreadBuffer reads the bytes that a source has buffered but not consumed.
type unreadBuffer struct{ *source }

// Read implements io.Reader.
func (t *unreadBuffer) Read(b []byte) (int, error) {
	if t.at == t.end {
		return 0, io.EOF
	}
	n := copy(b, t.buf[t.at:t.end])
	t.at += n
	return n, nil
}

// Each calls fn for every part in file order and stops at the first error. It returns nil only if
// the file is complete and its checksum is correct. fn may keep the data that a Part refers to, but
// not the Part itself.
func (f *File) Each(fn func(*Part) error) error {
	f.each = fn
	f.parts = func(o *Object) { f.emitObject(o, false) }
	for f.err == nil {
		switch op := f.u8(); op {
		case opEnd:
			return f.verifyChecksum()
		case opDatabase:
			f.part.DB = int(min(f.plainLength(), 1<<30))
		case opResizeDB:
			f.plainLength()
			f.plainLength()
		case opSlotInfo:
			f.plainLength()
			f.plainLength()
			f.plainLength()
		case opAux:
			f.readAuxField()
		case opExpireMs:
			f.part.ExpireAt = int64(f.u64())
		case opExpire:
			if b := f.take(4); b != nil {
				f.part.ExpireAt = int64(int32(binary.LittleEndian.Uint32(b))) * 1000
			}
		case opIdle:
			f.plainLength()
		case opFrequency:
			f.u8()
		case opModule:
			f.skipModuleData()
		case typeLibrary:
			if source := f.readString(); f.err == nil {
				f.deliverPart(&Part{Library: source, First: true, Last: true})
			}
		case opSlotImport:
			return f.formatError("the file contains a cluster slot migration or module metadata for keys; save it again without them")
		case opFunctionPreGA:
			return f.formatError("the file contains functions in the format of a Redis 7.0 pre-release")
		default:
			if f.err == nil {
				f.readKey(op)
			}
		}
	}
	return f.readError()
}

func (f *File) verifyChecksum() error {
	if f.err == nil && (f.valkey || f.Format >= "REDIS0005") {
		sum := f.src.checksum()
		if written := f.u64(); f.err == nil && written != 0 && written != sum {
			// 0 means that the writer had checksums disabled.
			return fmt.Errorf("the file is damaged: %w", ErrChecksum)
		}
	}
	return f.readError()
}

func (f *File) formatError(why string) error {
	return fmt.Errorf("%s at byte %d: %w: %s", f.Format, f.Position(), ErrFormat, why)
}

func (f *File) readError() error {
	switch {
	case f.stopErr != nil:
		return f.stopErr
	case errors.Is(f.err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the file is truncated: it ends at byte %d: %w", f.Position(), f.err)
	case f.err != nil:
		return fmt.Errorf("byte %d, key %.100q of database %d: %w", f.Position(), f.part.Key, f.part.DB, f.err)
	}
	return nil
}

// readKey reads a key and its value.
func (f *File) readKey(kind byte) {
	if !f.knowsType(kind) {
		f.refuseEncoding(kind)
		return
	}
	f.part.Key, f.part.First = f.readString(), true
	f.partStart = f.src.position()
	switch kind {
	case typeModule:
		o, ok := f.module()
		if !ok {
			f.part.Unknown = DescribeModuleValue(o.Module)
			o = nil
		}
		f.emitObject(o, true)
	case typeArray:
		f.skipArray()
		f.part.Unknown = arrayValue
		f.emitObject(nil, true)
	default:
		if o := f.object(kind); f.err == nil {
			f.emitObject(o, true)
		}
	}
	f.part.ExpireAt, f.part.Unknown = 0, ""
}

// refuseEncoding ends the reading, because nothing shows where the next key begins.
func (f *File) refuseEncoding(kind byte) {
	where := fmt.Sprintf("%s at byte %d", f.Format, f.Position())
	if kind < firstOpcode {
		where += fmt.Sprintf(", key %.100q", f.readString())
	}
	f.stopErr = fmt.Errorf("%s: %w: %w", where, ErrFormat, f.unknown(kind))
	f.fail()
}

func (f *File) emitObject(o *Object, last bool) {
	f.part.Object, f.part.Last = o, last
	f.deliverPart(&f.part)
	f.part.First = false
}

func (f *File) deliverPart(p *Part) {
	if f.err != nil {
		return
	}
	if f.stopErr = f.each(p); f.stopErr != nil {
		f.fail()
	}
}

// flushIfFull passes the elements collected in o to r.parts, if that is set, once they fill a part.
func (r *reader) flushIfFull(o *Object) {
	if r.parts == nil || r.err != nil || len(o.Items) < partItems && r.src.position()-r.partStart < partBytes {
		return
	}
	r.parts(o)
	r.partStart = r.src.position()
	o.Items, o.Scores, o.FieldExpiries = nil, nil, nil
	if o.Stream != nil {
		o.Stream.Entries = nil
	}
}

// skipArray skips an array: its length, an optional insert position, and tagged elements.
func (r *reader) skipArray() {
	const text, integer, float, shortText = 0, 1, 2, 3
	n := r.plainLength()
	if r.plainLength() != 0 {
		r.plainLength()
	}
	for ; n > 0 && r.err == nil; n-- {
		r.plainLength() // index
		switch r.plainLength() {
		case text, shortText:
			r.readString()
		case integer, float:
			r.u64()
		default:
			r.fail()
		}
	}
}
