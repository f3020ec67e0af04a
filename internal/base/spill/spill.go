// Package spill keeps many append-only streams in one temporary file, so that a job can partition
// more data than fits into memory. A [Sorter] sorts such data.
//
// The file has no name, and so disappears when it is closed or the process ends. It consists of
// blocks. Each points to the previous block of its stream, so that no index grows with the data:
//
//	checksum (8) | offset of the previous block (8) | its size (4) | S2-compressed data
package spill

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/s2"
)

const (
	headerSize   = 20
	minBlockSize = 4 << 10
	maxBlockSize = 256 << 10
	bufferBytes  = 16 << 20 // of all streams, unless their blocks have the minimum size
)

// ErrWrite reports that the file cannot grow.
var ErrWrite = errors.New("cannot write a temporary file")

// File is a set of streams. It is not safe for concurrent use.
type File struct {
	file      vfs.File
	size      int64
	mayGrow   func(size int64) error
	blockSize int
	streams   []Stream
	block     []byte
}

// Create returns a file with n empty streams. mayGrow is asked before it reaches a size.
func Create(fs vfs.FS, dir string, n int, mayGrow func(size int64) error) (*File, error) {
	file, err := createUnnamed(fs, dir)
	if err != nil {
		return nil, err
	}
	f := &File{file: file, mayGrow: mayGrow, streams: make([]Stream, n)}
	f.blockSize = min(max(bufferBytes/n, minBlockSize), maxBlockSize)
	f.block = make([]byte, headerSize+s2.MaxEncodedLen(f.blockSize))
	for i := range f.streams {
		f.streams[i].file = f
	}
	return f, nil
}

func createUnnamed(fs vfs.FS, dir string) (vfs.File, error) {
	path := fs.PathJoin(dir, "spill-"+rand.Text()+".tmp")
	file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrWrite, err)
	}
	if err := fs.Remove(path); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrWrite, errors.Join(err, file.Close()))
	}
	return file, nil
}

// Close frees the disk space.
func (f *File) Close() error { return f.file.Close() }

// Stream returns stream i.
func (f *File) Stream(i int) *Stream { return &f.streams[i] }

// extent locates a block. The zero value means none.
type extent struct {
	offset int64
	size   uint32
}

func (f *File) appendBlock(previous extent, data []byte) (extent, error) {
	//lint:ignore SA1019 the log needs S2 anyway
	b := append(f.block[:headerSize], s2.Encode(f.block[headerSize:], data)...)
	binary.LittleEndian.PutUint64(b[8:], uint64(previous.offset))
	binary.LittleEndian.PutUint32(b[16:], previous.size)
	binary.LittleEndian.PutUint64(b, xxhash.Sum64(b[8:]))
	at := extent{f.size, uint32(len(b))}
	f.size += int64(len(b))
	if err := f.mayGrow(f.size); err != nil {
		return at, err
	}
	_, err := f.file.Write(b)
	return at, err
}

// readBlock returns compressed data that is valid until the next use of f.
func (f *File) readBlock(at extent) (previous extent, compressed []byte, _ error) {
	b := f.block[:at.size]
	if n, err := f.file.ReadAt(b, at.offset); n < len(b) {
		// A reader must not take io.EOF for the end of its stream.
		return previous, nil, fmt.Errorf("read a temporary file: %v", err)
	}
	if binary.LittleEndian.Uint64(b) != xxhash.Sum64(b[8:]) {
		return previous, nil, fmt.Errorf("a temporary file is damaged at offset %d", at.offset)
	}
	previous.offset = int64(binary.LittleEndian.Uint64(b[8:]))
	previous.size = binary.LittleEndian.Uint32(b[16:])
	return previous, b[headerSize:], nil
}

// Stream is a sequence of bytes in a [File].
type Stream struct {
	file *File
	last extent
	tail []byte // follows the last block
}

// Write appends to the stream. An error wraps [ErrWrite], and makes the whole file unusable.
func (s *Stream) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n := min(len(p)-written, s.file.blockSize-len(s.tail))
		s.tail = append(s.tail, p[written:written+n]...)
		written += n
		if len(s.tail) < s.file.blockSize {
			break
		}
		if s.last, err = s.file.appendBlock(s.last, s.tail); err != nil {
			return written, fmt.Errorf("%w: %w", ErrWrite, err)
		}
		s.tail = s.tail[:0]
	}
	return written, nil
}

// NewReader returns a reader of the whole stream, which is valid until the next write.
func (s *Stream) NewReader() (_ io.Reader, err error) {
	r := &reader{file: s.file, tail: s.tail}
	for at := s.last; at.size > 0; {
		r.blocks = append(r.blocks, at)
		if at, _, err = s.file.readBlock(at); err != nil {
			return nil, err
		}
	}
	return r, nil
}

type reader struct {
	file   *File
	blocks []extent // the next one is last
	tail   []byte
	buffer []byte
	unread []byte
}

func (r *reader) Read(p []byte) (n int, err error) {
	if len(r.unread) == 0 {
		r.unread, err = r.next()
	}
	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, err
}

func (r *reader) next() ([]byte, error) {
	if last := len(r.blocks) - 1; last >= 0 {
		_, compressed, err := r.file.readBlock(r.blocks[last])
		if err != nil {
			return nil, err
		}
		r.blocks = r.blocks[:last]
		r.buffer, err = s2.Decode(r.buffer, compressed)
		return r.buffer, err
	}
	tail := r.tail
	r.tail = nil
	if len(tail) == 0 {
		return nil, io.EOF
	}
	return tail, nil
}
