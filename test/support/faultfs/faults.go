package faultfs

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Call is an operation that a rule has intercepted before it reaches the underlying file system.
type Call struct {
	Op   Op
	Data []byte // to be written or read into; nil for other operations

	fs   *FS
	file vfs.File // set for operations on an open file
	do   func([]byte) (int, error)
}

// Do performs the original operation.
func (c *Call) Do() (int, error) { return c.do(c.Data) }

// Fault runs in place of an operation. Its results are returned to the caller.
type Fault func(c *Call) (int, error)

// errUnsupported means that the underlying file system cannot simulate the fault.
var errUnsupported = errors.New("faultfs: the file system below cannot do this fault")

// Fail skips the operation and returns err (D6, D7, D18).
func Fail(err error) Fault { return func(*Call) (int, error) { return 0, err } }

// Short reads or writes only the first n bytes and returns that count with err (D3). If err is nil,
// only the count reveals the short write.
func Short(n int, err error) Fault {
	return func(c *Call) (int, error) {
		done, failed := c.do(c.Data[:min(n, len(c.Data))])
		return done, errors.Join(failed, err)
	}
}

// Cut writes only the first n bytes but reports a complete write (D1, D14).
func Cut(n int) Fault {
	return func(c *Call) (int, error) {
		if _, err := c.do(c.Data[:min(n, len(c.Data))]); err != nil {
			return 0, err
		}
		return len(c.Data), nil
	}
}

// Lost skips the operation but reports success (D14).
func Lost() Fault { return func(c *Call) (int, error) { return len(c.Data), nil } }

// Misdirect shifts a write's offset by the given number of bytes and reports success (D13).
func Misdirect(by int64) Fault {
	return func(c *Call) (int, error) { return c.file.WriteAt(c.Data, max(0, c.Op.Offset+by)) }
}

// MisdirectTo writes to the same offset of another file and reports success (D13).
func MisdirectTo(name string) Fault {
	return func(c *Call) (int, error) {
		f, err := c.fs.base.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errUnsupported, err)
		}
		n, err := f.WriteAt(c.Data, c.Op.Offset)
		return n, errors.Join(err, f.Close())
	}
}

// FlipBit inverts one bit of the data read or written. The bit index wraps around (D8 to D12).
func FlipBit(bit int64) Fault {
	return func(c *Call) (int, error) {
		if c.Op.Kind == OpWrite {
			b := bytes.Clone(c.Data)
			flip(b, bit)
			return c.do(b)
		}
		n, err := c.Do()
		flip(c.Data[:n], bit)
		return n, err
	}
}

func flip(b []byte, bit int64) {
	if len(b) > 0 {
		bit %= int64(len(b)) * 8
		b[bit/8] ^= 1 << (bit % 8)
	}
}

// Stale returns the content from before the last write (D15). It requires an underlying Disk.
func Stale() Fault {
	return func(c *Call) (int, error) {
		f, ok := c.file.(interface {
			ReadStale(p []byte, off int64) (int, error)
		})
		if !ok {
			return 0, errUnsupported
		}
		return f.ReadStale(c.Data, c.Op.Offset)
	}
}

// DropPages fails a sync with err and discards the unsynced writes. Later reads return the older
// content, and the next sync succeeds (D4). It requires an underlying Disk.
func DropPages(err error) Fault {
	return func(c *Call) (int, error) {
		f, ok := c.file.(interface{ DropUnsynced() })
		if !ok {
			return 0, errUnsupported
		}
		f.DropUnsynced()
		return 0, err
	}
}

// Slow delays the operation by d (D16).
func Slow(d time.Duration) Fault {
	return func(c *Call) (int, error) {
		<-time.After(d)
		return c.Do()
	}
}

// Stuck blocks operations until release is closed (D17). Each first makes a non-blocking send on
// entered, which may be nil.
func Stuck(entered chan<- Op, release <-chan struct{}) Fault {
	return func(c *Call) (int, error) {
		select {
		case entered <- c.Op:
		default:
		}
		<-release
		return c.Do()
	}
}
