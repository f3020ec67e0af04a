package replica

import (
	"bufio"
	"net"
	"strconv"
	"time"

	"repld/internal/kv"
)

// wire writes commands to a replica and counts their bytes, as the replica does. After an error it writes nothing.
type wire struct {
	w      *bufio.Writer
	offset int64
	db     int // that the replica has chosen
	err    error
}

const pieceBytes = 64 << 10

func newWire(conn net.Conn) *wire {
	return &wire{w: bufio.NewWriterSize(patient{conn}, pieceBytes), db: kv.NoDatabase}
}

// patient gives a replica the time silence for each piece.
type patient struct{ conn net.Conn }

func (p patient) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		_ = p.conn.SetWriteDeadline(time.Now().Add(silence)) // fails on a connection that has ended, and Write says so
		var more int
		more, err = p.conn.Write(b[n:min(len(b), n+pieceBytes)])
		n += more
	}
	return n, err
}

// command reports whether the link still works.
func (w *wire) command(words ...[]byte) bool {
	w.head('*', len(words))
	for _, word := range words {
		w.head('$', len(word))
		w.write(word)
		w.write([]byte("\r\n"))
	}
	return w.err == nil
}

func (w *wire) head(kind byte, n int) {
	w.write(append(strconv.AppendInt(append(w.w.AvailableBuffer(), kind), int64(n), 10), '\r', '\n'))
}

func (w *wire) write(b []byte) {
	w.offset += int64(len(b))
	_, w.err = w.w.Write(b) // it keeps its first error
}

func (w *wire) use(db int) {
	if db != w.db {
		w.db = db
		w.command([]byte("SELECT"), number(db))
	}
}

func (w *wire) expire(f timedField) bool {
	w.use(f.db)
	return w.command([]byte("HPEXPIREAT"), f.key, number(f.at), []byte("FIELDS"), number(1), f.field)
}

// say sends at once what is no part of the stream of commands.
func (w *wire) say(text string) error {
	_, _ = w.w.WriteString(text) // Flush tells
	return w.w.Flush()
}

func number[N int | int64](n N) []byte { return strconv.AppendInt(nil, int64(n), 10) }
