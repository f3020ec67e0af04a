package link

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"repld/internal/base/bulk"
	"repld/internal/redis/resp"
	"repld/wal"
)

// A link carries one request at a time, and its answer:
//
//	request:  version u8 · protocol u8 · LSN u64 · commands u32 · bytes u64 · epoch u64 · database u8 · commands as RESP arrays
//	answer:   LSN u64 · executed u32 · epoch u64 · their reply lengths, u32 each · length u16 of a refusal · refusal · replies
//
// LSN and epoch are those of the connection's last write, for WAIT; version 1 has no epochs, and no databases but 0. Numbers are big endian. The commands behind those executed were not executed, for the reason that the
// refusal gives; without one all were.
const (
	Plain        = 1 // of nodes that know no other
	Epochs       = 2
	RequestHead  = 1 + 1 + 8 + 4 + 8
	More         = 8 + 1 // behind it, from Epochs on
	answerHead   = 8 + 4
	MaxForwarded = 1 << 20 // commands in one request: more than a batch with the longest transaction has in practice
)

// Link is one connection to the active.
type Link struct {
	Conn   net.Conn
	epochs bool // the active speaks linkEpochs
	Own    bool // of a command that may wait for long: it takes nobody's place
	r      *bufio.Reader
	buf    []byte
}

func New(conn net.Conn, epochs bool) *Link {
	return &Link{Conn: conn, epochs: epochs, r: bufio.NewReader(conn)}
}

// Databases reports whether the active knows others than 0.
func (l *Link) Databases() bool { return l.epochs }

// Begin makes room for the head of a request to a database; the commands follow it.
func (l *Link) Begin(last Place, db int) []byte {
	b := append(l.buf[:0], make([]byte, RequestHead)...)
	if l.epochs {
		b = append(binary.BigEndian.AppendUint64(b, uint64(last.Epoch)), byte(db))
	}
	return b
}

// Finish writes the head of a request with n commands, and sends it.
func (l *Link) Finish(b []byte, proto int, last Place, n int) error {
	version, head := byte(Plain), RequestHead
	if l.epochs {
		version, head = Epochs, RequestHead+More
	}
	b[0], b[1] = version, byte(proto)
	binary.BigEndian.PutUint64(b[2:], uint64(last.LSN))
	binary.BigEndian.PutUint32(b[10:], uint32(n))
	binary.BigEndian.PutUint64(b[14:], uint64(len(b)-head))
	_, err := l.Conn.Write(b)
	if l.buf = b; cap(b) > 64<<10 {
		l.buf = nil
	}
	return err
}

// Cut ends the link under whoever reads from it. Closing a stream wakes nobody.
func (l *Link) Cut() {
	_ = l.Conn.SetDeadline(time.Unix(1, 0)) // an error means that it is closed
	_ = l.Conn.Close()
}

// Ask has the active execute one command of this node's own and returns its answer, an array of strings.
func (l *Link) Ask(ctx context.Context, limits resp.Limits, args ...string) ([][]byte, error) {
	defer context.AfterFunc(ctx, l.Cut)()
	command := make([][]byte, len(args))
	for i, a := range args {
		command[i] = []byte(a)
	}
	if err := l.Finish(AppendCommand(l.Begin(Place{}, 0), command), 2, Place{}, 1); err != nil {
		return nil, err
	}
	head, err := l.ReceiveHead()
	if err != nil {
		return nil, err
	}
	reply, err := l.ReceiveReplies(head.Lengths, limits.MaxRequest)
	switch {
	case err != nil:
		return nil, err
	case head.Refusal != "":
		return nil, errors.New(head.Refusal)
	case len(reply) > 0 && reply[0] == '-':
		return nil, resp.Errorf("ERR", "%s", bytes.TrimSpace(reply[1:]))
	case string(reply) == "*0\r\n":
		return nil, nil
	}
	r := resp.NewReader(limits)
	r.SetAuthenticated(true)
	r.Feed(reply)
	return r.Next()
}

func AppendCommand(b []byte, args [][]byte) []byte {
	b = append(b, '*')
	b = strconv.AppendInt(b, int64(len(args)), 10)
	b = append(b, '\r', '\n')
	for _, a := range args {
		b = append(b, '$')
		b = strconv.AppendInt(b, int64(len(a)), 10)
		b = append(b, '\r', '\n')
		b = bulk.Append(b, a)
		b = append(b, '\r', '\n')
	}
	return b
}

// Answer is what an answer begins with.
type Answer struct {
	Last    Place
	Lengths []uint32 // of the replies of the commands that were executed
	Refusal string   // why the others were not
}

func (l *Link) ReceiveHead() (h Answer, err error) {
	var fixed [answerHead]byte
	if _, err := io.ReadFull(l.r, fixed[:]); err != nil {
		return h, err
	}
	h.Last.LSN = wal.LSN(binary.BigEndian.Uint64(fixed[:]))
	n := binary.BigEndian.Uint32(fixed[8:])
	if l.epochs {
		if _, err := io.ReadFull(l.r, fixed[:8]); err != nil {
			return h, err
		}
		h.Last.Epoch = wal.Epoch(binary.BigEndian.Uint64(fixed[:]))
	}
	if n > MaxForwarded {
		return h, fmt.Errorf("answer for %d commands", n)
	}
	var word [4]byte
	for range n {
		if _, err := io.ReadFull(l.r, word[:]); err != nil {
			return h, err
		}
		h.Lengths = append(h.Lengths, binary.BigEndian.Uint32(word[:]))
	}
	if _, err := io.ReadFull(l.r, word[:2]); err != nil {
		return h, err
	}
	text := make([]byte, binary.BigEndian.Uint16(word[:]))
	_, err = io.ReadFull(l.r, text)
	h.Refusal = string(text)
	return h, err
}

// ReceiveReplies reads replies and returns the last one, or an error reply in the place of one that is longer than this node's limit.
func (l *Link) ReceiveReplies(lengths []uint32, limit int) (last []byte, err error) {
	for _, n := range lengths {
		if int64(n) > int64(limit) {
			if _, err := io.CopyN(io.Discard, l.r, int64(n)); err != nil {
				return nil, err
			}
			last = fmt.Appendf(nil, "-ERR the reply has %d bytes, and client.output_limit of this node is %d\r\n", n, limit)
			continue
		}
		last = make([]byte, n)
		if _, err := io.ReadFull(l.r, last); err != nil {
			return nil, err
		}
	}
	return last, nil
}

// Place is where a connection's last write is in the log. WAIT counts the copies of that very record, not of another one in its place.
type Place struct {
	Epoch wal.Epoch // 0: not known
	LSN   wal.LSN
}
