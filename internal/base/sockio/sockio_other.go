//go:build !linux

package sockio

import (
	"errors"
	"syscall"
)

// Other systems have no Poller. The server then uses one goroutine per connection, and never calls
// the stubs that need one.

type (
	Poller struct{}
	Batch  struct{}
)

const MaxBatch = 1

func NewPoller() (*Poller, error) { return nil, errors.ErrUnsupported }

func (*Poller) Add(syscall.RawConn, int64) error { return errors.ErrUnsupported }
func (*Poller) Wait(func(int64, bool)) error     { return errors.ErrUnsupported }
func (*Poller) Close() error                     { return nil }

func NewBatch() *Batch                  { panic(errors.ErrUnsupported) }
func (*Batch) Recv(uintptr, []byte)     {}
func (*Batch) Send(uintptr, []byte)     {}
func (*Batch) Do(func(int, int, error)) {}
func (*Batch) Close()                   {}

func Recv(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
func Send(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
func Unacknowledged(uintptr) int        { return 0 }
func Quiet(uintptr) bool                { return false }

// PeerClosed returns false. A close is noticed only by reading.
func PeerClosed(uintptr) bool { return false }
