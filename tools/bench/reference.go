package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The reference server, called "bound" in the results, is a baseline and not a product. It does the
// minimum needed to fsync each write on two nodes before replying: it parses SET and GET,
// group-commits to a prewritten log locally and on one standby in parallel, and keeps values in a
// Go map. It has no checksums, compression, epochs, recovery, ordering across restarts, expiry or
// limits, and its log is a ring that overwrites itself.
//
// A throughput ratio near 1.0 means that repld's additional work has no measurable cost. A higher
// ratio means that repld batches better.
//
//	goroutine per client ─► group ─┬─► pwrite, fdatasync ─┬─► map ─► wake all ─► replies
//	                               └─► TCP ─► the same ───┘

// referenceCommand, as the first argument, runs this program as the reference server.
const referenceCommand = "bound-server"

// referenceLogBytes is the size of the prewritten log, chosen to exceed the disk's caches.
const referenceLogBytes = 128 << 20

func referenceMain(args []string) error {
	f := flag.NewFlagSet(referenceCommand, flag.ContinueOnError)
	client := f.String("client", "", "run as the active and serve clients on this socket")
	peer := f.String("peer", "", "address of the standby")
	standby := f.String("standby", "", "run as the standby and listen on this address")
	path := f.String("log", "", "log file")
	if err := f.Parse(args); err != nil {
		return err
	}
	log, err := openRing(*path, referenceLogBytes)
	if err != nil {
		return err
	}
	if *standby != "" {
		l, err := net.Listen("tcp", *standby)
		if err != nil {
			return err
		}
		return referenceStandby(l, log)
	}
	c, err := dialWithRetry(*peer)
	if err != nil {
		return err
	}
	l, err := net.Listen("unix", *client)
	if err != nil {
		return err
	}
	return newReferenceServer(log, c).accept(l)
}

func newReferenceServer(log *ring, standby net.Conn) *referenceServer {
	b := &referenceServer{log: log, standby: standby, values: map[string][]byte{}, open: newCommitGroup()}
	b.more.L = &b.mu
	go b.commit()
	return b
}

func (b *referenceServer) accept(l net.Listener) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go b.serve(c)
	}
}

// dialWithRetry connects to the standby, retrying while the standby prewrites its log.
func dialWithRetry(addr string) (net.Conn, error) {
	for end := time.Now().Add(startTimeout); ; {
		c, err := net.Dial("tcp", addr)
		if err == nil || time.Now().After(end) {
			return c, err
		}
		time.Sleep(pollInterval)
	}
}

// ring is a zero-filled file that is overwritten cyclically.
type ring struct {
	file     *os.File
	at, size int
}

func openRing(path string, size int) (*ring, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	for i := 0; i < size; i += 1 << 20 {
		if _, err := file.Write(make([]byte, 1<<20)); err != nil {
			return nil, err
		}
	}
	return &ring{file: file, size: size}, file.Sync()
}

// append writes b and syncs it to disk.
func (r *ring) append(b []byte) error {
	for len(b) > 0 {
		n := min(len(b), r.size-r.at)
		if _, err := r.file.WriteAt(b[:n], int64(r.at)); err != nil {
			return err
		}
		r.at, b = (r.at+n)%r.size, b[n:]
	}
	return unix.Fdatasync(int(r.file.Fd()))
}

// referenceStandby persists each frame and acknowledges it with one byte.
func referenceStandby(l net.Listener, log *ring) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(c, 1<<20)
	var frame []byte
	head := make([]byte, 4)
	for {
		if _, err := io.ReadFull(in, head); err != nil {
			return fmt.Errorf("the active is gone: %w", err)
		}
		n := int(binary.LittleEndian.Uint32(head))
		if cap(frame) < n {
			frame = make([]byte, n)
		}
		if _, err := io.ReadFull(in, frame[:n]); err != nil {
			return err
		}
		if err := log.append(frame[:n]); err != nil {
			return err
		}
		if _, err := c.Write(head[:1]); err != nil {
			return err
		}
	}
}

// referenceServer is the active side of the reference server.
type referenceServer struct {
	log     *ring
	standby net.Conn

	mu     sync.Mutex
	more   sync.Cond
	open   *commitGroup
	valuem sync.RWMutex
	values map[string][]byte
}

// commitGroup holds the writes of one group commit. done is closed once they are durable on both
// nodes and visible.
type commitGroup struct {
	frame []byte // length of four bytes, then records: lengths of key and value, key, value
	done  chan struct{}
}

func newCommitGroup() *commitGroup {
	return &commitGroup{frame: make([]byte, 4, 64<<10), done: make(chan struct{})}
}

// add puts the records of one client's batch into the open group.
func (b *referenceServer) add(records []byte) *commitGroup {
	b.mu.Lock()
	g := b.open
	if len(g.frame) == 4 {
		b.more.Signal()
	}
	g.frame = append(g.frame, records...)
	b.mu.Unlock()
	return g
}

// commit persists groups one at a time, locally and on the standby in parallel. It exits the
// process if the disk or the standby fails.
func (b *referenceServer) commit() {
	acked := make([]byte, 1)
	for {
		b.mu.Lock()
		for len(b.open.frame) == 4 {
			b.more.Wait()
		}
		g := b.open
		b.open = newCommitGroup()
		b.mu.Unlock()
		binary.LittleEndian.PutUint32(g.frame, uint32(len(g.frame)-4))
		_, sent := b.standby.Write(g.frame)
		err := errors.Join(sent, b.log.append(g.frame))
		if err == nil {
			_, err = io.ReadFull(b.standby, acked)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "bound:", err)
			os.Exit(1)
		}
		b.apply(g.frame[4:])
		close(g.done)
	}
}

func (b *referenceServer) apply(records []byte) {
	b.valuem.Lock()
	for len(records) > 0 {
		k, v := int(binary.LittleEndian.Uint32(records)), int(binary.LittleEndian.Uint32(records[4:]))
		key, value := records[8:8+k], records[8+k:8+k+v]
		if old := b.values[string(key)]; len(old) == v {
			copy(old, value) // readers copy under the lock
		} else {
			b.values[string(key)] = append([]byte(nil), value...)
		}
		records = records[8+k+v:]
	}
	b.valuem.Unlock()
}

// serve handles one client, treating all buffered commands as one batch.
func (b *referenceServer) serve(c net.Conn) {
	defer c.Close()
	in := bufio.NewReaderSize(c, 64<<10)
	var out, records []byte
	var args [3][]byte
	for {
		sets, gets := 0, 0
		out, records = out[:0], records[:0]
		for first := true; first || in.Buffered() > 0; first = false {
			n, err := readArgs(in, &args)
			if err != nil {
				return
			}
			switch {
			case n == 3 && string(args[0]) == "SET":
				sets++
				records = binary.LittleEndian.AppendUint32(records, uint32(len(args[1])))
				records = binary.LittleEndian.AppendUint32(records, uint32(len(args[2])))
				records = append(append(records, args[1]...), args[2]...)
				out = append(out, "+OK\r\n"...)
			case n == 2 && string(args[0]) == "GET":
				gets++
				out = b.appendValue(out, args[1])
			case string(args[0]) == "PING":
				out = append(out, "+PONG\r\n"...)
			default:
				out = append(out, "-ERR the reference server knows SET, GET and PING\r\n"...)
			}
		}
		if sets > 0 {
			<-b.add(records).done
		}
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

func (b *referenceServer) appendValue(out, key []byte) []byte {
	b.valuem.RLock()
	defer b.valuem.RUnlock()
	v, ok := b.values[string(key)]
	if !ok {
		return append(out, "$-1\r\n"...)
	}
	out = strconv.AppendInt(append(out, '$'), int64(len(v)), 10)
	return append(append(append(out, "\r\n"...), v...), "\r\n"...)
}
