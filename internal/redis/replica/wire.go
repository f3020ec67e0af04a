package replica

import (
	"bufio"
	"net"
	"strconv"
	"time"

	"repld/internal/kv"
)

// commandWriter writes commands to a replica and tracks the replication offset as the replica does.
// After an error it writes nothing more.
type wire struct {
	w      *bufio.Writer
	offset int64
	db     int // database selected on the replica
	err    error
}

const pieceBytes = 64 << 10

func newWire(conn net.Conn) *wire {
	return &wire{w: bufio.NewWriterSize(patient{conn}, pieceBytes), db: kv.NoDatabase}
}

// deadlineWriter gives the replica replicaTimeout to accept each chunk.
type patient struct{ conn net.Conn }

func (p patient) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		_ = p.conn.SetWriteDeadline(time.Now().Add(silence)) // fails on a closed connection, which Write then reports
		var more int
		more, err = p.conn.Write(b[n:min(len(b), n+pieceBytes)])
		n += more
	}
	return n, err
}

// command writes a command and reports whether all writes so far have succeeded.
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
	_, w.err = w.w.Write(b) // bufio.Writer keeps its first error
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

// sendRaw writes and flushes text that does not count toward the replication offset.
func (w *wire) say(text string) error {
	_, _ = w.w.WriteString(text) // Flush reports any error
	return w.w.Flush()
}

func number[N int | int64](n N) []byte { return strconv.AppendInt(nil, int64(n), 10) }
