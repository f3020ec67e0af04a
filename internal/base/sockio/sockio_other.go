//go:build !linux || portable

package sockio

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"repld/internal/base/platform"
)

// Other systems have no Poller. The server then uses one goroutine per connection, and never calls
// the stubs that need one.

type (
	Poller   struct{}
	Batch    struct{}
	ReadySet struct{}
)

const MaxBatch = 1

func NewPoller() (*Poller, error) { return nil, errors.ErrUnsupported }

func (*Poller) Add(syscall.RawConn, int64) error { return errors.ErrUnsupported }
func (*Poller) Wait(func(int64, bool)) error     { return errors.ErrUnsupported }
func (*Poller) Mark() func() bool                { return nil }
func (*Poller) Close() error                     { return nil }

func (*Poller) WatchPeerReads(syscall.RawConn, int64, bool) error { return errors.ErrUnsupported }

func NewReadySet() (*ReadySet, error) { return nil, errors.ErrUnsupported }

func (*ReadySet) Add(syscall.RawConn, int64) error { return errors.ErrUnsupported }
func (*ReadySet) Remove(syscall.RawConn)           {}
func (*ReadySet) AppendReady(ids []int64) []int64  { return ids }
func (*ReadySet) Close()                           {}

func Conn(c net.Conn) net.Conn { return c }

func NewBatch() *Batch                  { panic(errors.ErrUnsupported) }
func (*Batch) Recv(uintptr, []byte)     {}
func (*Batch) Send(uintptr, []byte)     {}
func (*Batch) Do(func(int, int, error)) {}
func (*Batch) Close()                   {}

func Recv(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
func Send(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
func QueuesOf(uintptr) Queues           { return Queues{} }
func Quiet(uintptr) bool                { return false }

// PeerClosed reports whether the peer of a socket has stopped sending, even if unread input comes
// before its close. It does not block.
func PeerClosed(fd uintptr) bool {
	// macOS reports a close only to a caller that also asks for input.
	poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | platform.PollPeerClosed}}
	for {
		if _, err := unix.Poll(poll, 0); err != unix.EINTR {
			return err == nil && poll[0].Revents&platform.PollPeerClosed != 0
		}
	}
}
