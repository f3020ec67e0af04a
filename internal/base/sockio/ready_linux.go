//go:build !portable

package sockio

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// ReadySet tells with one system call which of many connections have unread input. It is safe for
// concurrent use.
type ReadySet struct {
	mu     sync.Mutex
	fd     int // a level-triggered epoll instance; -1 after Close
	events [MaxBatch]unix.EpollEvent
}

// NewReadySet returns an empty set.
func NewReadySet() (*ReadySet, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	return &ReadySet{fd: fd}, nil
}

// Add adds a connection until it is closed.
func (s *ReadySet) Add(conn syscall.RawConn, id int64) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	event := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(id), Pad: int32(id >> 32)}
	closed := conn.Control(func(fd uintptr) { err = unix.EpollCtl(s.fd, unix.EPOLL_CTL_ADD, int(fd), &event) })
	return errors.Join(closed, err)
}

// Remove removes a connection, which may have been closed.
func (s *ReadySet) Remove(conn syscall.RawConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Each fails only if one of the two is closed, which has removed it.
	_ = conn.Control(func(fd uintptr) { _ = unix.EpollCtl(s.fd, unix.EPOLL_CTL_DEL, int(fd), nil) })
}

// AppendReady appends the IDs of up to [MaxBatch] connections that have input. It does not block.
func (s *ReadySet) AppendReady(ids []int64) []int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := EpollWait(uintptr(s.fd), s.events[:]) // 0 after Close
	for _, e := range s.events[:n] {
		ids = append(ids, int64(uint32(e.Fd))|int64(e.Pad)<<32)
	}
	return ids
}

// Close releases the set. It may be called more than once.
func (s *ReadySet) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fd >= 0 {
		_ = unix.Close(s.fd) // nothing was written
		s.fd = -1
	}
}
