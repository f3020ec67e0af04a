package psyncclient

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// spool drains a connection as fast as data arrives and buffers the unread data in a temporary
// file.
type spool struct {
	f  *os.File
	mu struct {
		sync.Mutex
		come    sync.Cond
		to, at  int64 // write offset and read offset
		largest int64 // size of the file
		err     error // why receiving stopped
	}
	done chan struct{}
}

const spoolChunkBytes = 256 << 10

func newSpool(from net.Conn, dir string, checkSpace func(int64) error) (*spool, error) {
	f, err := os.CreateTemp(dir, "from-redis-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil { // the file disappears when it is closed
		_ = f.Close()
		return nil, err
	}
	s := &spool{f: f, done: make(chan struct{})}
	s.mu.come.L = &s.mu
	go func() {
		defer close(s.done)
		err := s.receive(from, checkSpace)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.err = err
		s.mu.come.Broadcast()
	}()
	return s, nil
}

// receive stores incoming data until an error occurs, and returns that error.
func (s *spool) receive(from net.Conn, checkSpace func(int64) error) error {
	buf := make([]byte, spoolChunkBytes)
	for {
		// Fails on a closed connection, which Read then reports.
		_ = from.SetReadDeadline(time.Now().Add(IdleTimeout))
		n, ended := from.Read(buf)
		if n > 0 { // TLS can return the last bytes together with EOF
			if err := s.store(buf[:n], checkSpace); err != nil {
				return err
			}
		}
		if ended != nil {
			return ended
		}
	}
}

// store appends b to the unread data.
func (s *spool) store(b []byte, checkSpace func(int64) error) (err error) {
	s.mu.Lock()
	if s.mu.at == s.mu.to { // everything has been read, so reuse the file from the start
		s.mu.at, s.mu.to = 0, 0
		if s.mu.largest > 64*spoolChunkBytes {
			err, s.mu.largest = s.f.Truncate(0), 0
		}
	}
	to, grows := s.mu.to, s.mu.to > 0 && s.mu.to+int64(len(b)) > s.mu.largest
	s.mu.Unlock()
	if err == nil && grows && checkSpace != nil {
		err = checkSpace(to)
	}
	if err != nil {
		return err
	}
	if _, err := s.f.WriteAt(b, to); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.to += int64(len(b))
	s.mu.largest = max(s.mu.largest, s.mu.to)
	s.mu.come.Broadcast()
	return nil
}

// Read implements io.Reader.
func (s *spool) Read(b []byte) (int, error) {
	s.mu.Lock()
	for s.mu.at == s.mu.to && s.mu.err == nil {
		s.mu.come.Wait()
	}
	at, n, err := s.mu.at, min(int64(len(b)), s.mu.to-s.mu.at), s.mu.err
	s.mu.Unlock()
	if n == 0 {
		return 0, err
	}
	got, err := s.f.ReadAt(b[:n], at)
	if err == io.EOF && int64(got) == n {
		err = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.at += int64(got)
	return got, err
}

func (s *spool) empty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.at == s.mu.to
}

// close releases the file. The connection must already be closed.
func (s *spool) close() {
	<-s.done
	_ = s.f.Close() // the contents are no longer needed
}
