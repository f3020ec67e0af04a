package aiofs

import (
	"fmt"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"repld/internal/base/aio"
)

// syncer has one sync, or write with its sync, done at a time.
type syncer struct {
	ctx   *aio.Context
	raw   syscall.RawConn
	ask   [1]*aio.Request
	event [1]aio.Event
	buf   []byte   // what is written
	err   error    // why an end cannot be learned: what was asked for may still go on, so neither this nor buf is used again
	wake  *os.File // the eventfd
	ended func(fd uintptr) bool
}

// spare are syncers that nobody uses; there are as many as there ever were syncs at a time.
var spare struct {
	sync.Mutex
	list []*syncer
	lost []*syncer // kept, because the kernel may still use their memory
	none bool      // the kernel makes none
}

// take returns a syncer, nil if there can be none.
func take() *syncer {
	spare.Lock()
	defer spare.Unlock()
	if n := len(spare.list); n > 0 {
		s := spare.list[n-1]
		spare.list = spare.list[:n-1]
		return s
	}
	if spare.none {
		return nil
	}
	s := newSyncer()
	spare.none = s == nil
	return s
}

func newSyncer() *syncer {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil
	}
	s := &syncer{ask: [1]*aio.Request{{Use: aio.UseEventFD, Wake: uint32(fd)}}, wake: os.NewFile(uintptr(fd), "eventfd")}
	if s.ctx, err = aio.Setup(1); err != nil {
		_ = s.wake.Close()
		return nil
	}
	if s.raw, err = s.wake.SyscallConn(); err != nil {
		s.ctx.Close()
		_ = s.wake.Close()
		return nil
	}
	s.ended = s.look
	return s
}

// sync is fdatasync of fd. It is done unless the kernel cannot do it in this way.
func (s *syncer) sync(fd uintptr) (done bool, err error) {
	_, err = s.run(unix.RawSyscall, aio.Request{Opcode: aio.Fdsync, FD: uint32(fd)})
	s.give()
	return !unable(err), err
}

// write writes b, which O_DIRECT takes, and syncs it. With unix.RWF_NOWAIT in flags the error is unix.EAGAIN if it would have to wait for anything but the disk's answer.
func (s *syncer) write(fd int, b []byte, off int64, flags uint32) (int, error) {
	submit := aio.Call(unix.Syscall) // Go is to know of a call that may last; knowing of each would cost few clients a fifth of their writes
	if flags&unix.RWF_NOWAIT != 0 {
		submit = unix.RawSyscall
	}
	s.buf = b
	return s.run(submit, aio.Request{
		Opcode: aio.Pwrite, FD: uint32(fd), Flags: flags | unix.RWF_DSYNC,
		Buf: uint64(uintptr(unsafe.Pointer(&b[0]))), Bytes: uint64(len(b)), Offset: off,
	})
}

// run has the kernel do what r says and returns what came of it, as a system call would.
func (s *syncer) run(submit aio.Call, r aio.Request) (int, error) {
	r.Use, r.Wake = aio.UseEventFD, s.ask[0].Wake
	*s.ask[0] = r
	if _, err := s.ctx.Submit(submit, s.ask[:]); err != nil {
		return 0, err
	}
	// The eventfd is never read: each end is told as an event of its own.
	if err := s.raw.Read(s.ended); err != nil {
		s.err = err
	}
	switch {
	case s.err != nil:
		return 0, fmt.Errorf("wait for completion of an asynchronous write or sync: %w", s.err)
	case s.event[0].Res < 0:
		return 0, unix.Errno(-s.event[0].Res)
	}
	return int(s.event[0].Res), nil
}

// unable reports whether err says that the kernel does not do this, or not now.
func unable(err error) bool {
	switch err {
	case unix.EAGAIN, unix.EINVAL, unix.ENOSYS, unix.EOPNOTSUPP, unix.EPERM:
		return true
	}
	return false
}

// look reports whether the sync has ended, or its end cannot be learned.
func (s *syncer) look(uintptr) bool {
	n, err := s.ctx.Events(s.event[:], false)
	s.err = err
	return n == 1 || err != nil
}

func (s *syncer) give() {
	spare.Lock()
	defer spare.Unlock()
	if s.err != nil {
		spare.lost = append(spare.lost, s)
		return
	}
	s.buf = nil
	spare.list = append(spare.list, s)
}
