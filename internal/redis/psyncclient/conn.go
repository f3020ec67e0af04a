package psyncclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"repld/internal/redis/aof"
	"repld/internal/redis/rdb"
)

// Conn is a connection to a source. One goroutine reads; Ack may be called by another.
type Conn struct {
	raw          net.Conn
	r            *bufio.Reader
	stopOnCancel func() bool
	spool        *spool
	writeMu      sync.Mutex
	eofMark      string // delimiter that follows a diskless snapshot
	failed       error  // error of an earlier Do whose reply may still arrive
}

// NewConn returns a Conn on an established connection, and closes that when ctx ends.
func NewConn(ctx context.Context, raw net.Conn) *Conn {
	c := &Conn{raw: raw}
	c.setReader(raw)
	c.stopOnCancel = context.AfterFunc(ctx, func() { _ = raw.Close() })
	return c
}

func (c *Conn) setReader(from io.Reader) { c.r = bufio.NewReaderSize(from, 64<<10) }

// Close ends the connection.
func (c *Conn) Close() error {
	c.stopOnCancel()
	err := c.raw.Close()
	if c.spool != nil {
		c.spool.close()
	}
	return err
}

// Error is an error reply.
type Error string

func (e Error) Error() string { return string(e) }

func (c *Conn) send(words ...string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, w := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.raw.SetWriteDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	_, err := io.WriteString(c.raw, b.String())
	return err
}

// replyLimits bounds what a server can make a Conn allocate.
type replyLimits struct {
	bulkBytes int
	depth     int // of nested arrays
}

// Do sends a command whose reply is a single string or integer. After a failure other than an
// Error, all later calls fail too, because they could read the reply to the earlier command.
func (c *Conn) Do(words ...string) (string, error) {
	reply, err := c.call(replyLimits{bulkBytes: 1 << 20}, words)
	text, ok := reply.(string)
	if err == nil && !ok {
		return "", errProtocol
	}
	return text, err
}

// DoArray is like [Conn.Do] for a command that returns data in an array. An item is a string, also
// for an integer, or a []any, an [Error] or nil. The result is nil if the reply is null.
func (c *Conn) DoArray(words ...string) ([]any, error) {
	reply, err := c.call(replyLimits{bulkBytes: 512 << 20, depth: 8}, words)
	items, ok := reply.([]any)
	if reply != nil && !ok {
		return nil, errProtocol
	}
	return items, err
}

func (c *Conn) call(limits replyLimits, words []string) (any, error) {
	if c.failed != nil {
		return nil, c.failed
	}
	reply, err := c.roundTrip(limits, words)
	if err != nil {
		c.failed = err
		return nil, err
	}
	if refusal, ok := reply.(Error); ok {
		return nil, refusal
	}
	return reply, nil
}

func (c *Conn) roundTrip(limits replyLimits, words []string) (any, error) {
	if err := c.raw.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	if err := c.send(words...); err != nil {
		return nil, err
	}
	return c.readReply(limits)
}

func (c *Conn) readReply(limits replyLimits) (any, error) {
	line, err := c.readLine()
	switch {
	case err != nil:
		return nil, err
	case line == "":
		return nil, errProtocol
	case line == "$-1", line == "*-1":
		return nil, nil
	case line[0] == '-':
		return Error(line[1:]), nil
	case line[0] == '+', line[0] == ':':
		return line[1:], nil
	}
	n, err := strconv.Atoi(line[1:])
	switch {
	case err != nil || n < 0:
		return nil, errProtocol
	case line[0] == '$' && n <= limits.bulkBytes:
		b := make([]byte, n+len("\r\n"))
		_, err = io.ReadFull(c.r, b)
		return string(b[:n]), err
	case line[0] == '*' && limits.depth > 0:
		limits.depth--
		return c.readItems(n, limits)
	}
	return nil, errProtocol
}

func (c *Conn) readItems(n int, limits replyLimits) ([]any, error) {
	items := []any{}
	for range n {
		item, err := c.readReply(limits)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

var errProtocol = errors.New("the source sent an invalid reply")

func (c *Conn) readLine() (string, error) {
	b, err := c.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		err = errProtocol
	}
	return strings.TrimRight(string(b), "\r\n"), err
}

// ReplOffset is a position in the replication stream of a source.
type ReplOffset struct {
	ID     string `json:"id,omitempty"` // the source's replication ID
	Offset int64  `json:"offset,omitempty"`
}

// PSync sends PSYNC to request the stream after at; the zero value requests everything. If
// fullSync is true, a snapshot comes first (see File), and the commands after it start at from.
// Unread data is spooled to a file in dir. checkSpace is called with the size of that file and
// returns an error if it must not grow.
func (c *Conn) PSync(at ReplOffset, dir string, checkSpace func(int64) error) (from ReplOffset, fullSync bool, err error) {
	if _, err := c.Do("REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return from, false, err
	}
	// Valkey 9 sends hash field expiry only to replicas that report version 9. Redis rejects this
	// option.
	if _, err := c.Do("REPLCONF", "version", "9.0.0"); err != nil && !errors.As(err, new(Error)) {
		return from, false, err
	}
	id, next := "?", "-1"
	if at.ID != "" {
		id, next = at.ID, strconv.FormatInt(at.Offset+1, 10)
	}
	if c.spool, err = newSpool(c.raw, dir, checkSpace); err != nil {
		return from, false, err
	}
	c.setReader(c.spool)
	if err := c.send("PSYNC", id, next); err != nil {
		return from, false, err
	}
	line := ""
	for line == "" && err == nil { // the source sends empty lines as keepalives
		line, err = c.readLine()
	}
	words := strings.Fields(line)
	switch {
	case err != nil:
		return from, false, err
	case len(words) == 3 && words[0] == "+FULLRESYNC":
		from.ID = words[1]
		from.Offset, err = strconv.ParseInt(words[2], 10, 64)
		return from, true, err
	case len(words) > 0 && words[0] == "+CONTINUE":
		if len(words) > 1 {
			at.ID = words[1]
		}
		return at, false, nil
	case line[0] == '-':
		return from, false, Error(line[1:])
	}
	return from, false, errProtocol
}

// OpenSnapshot returns the RDB snapshot and its size, which is 0 if the source does not report it.
func (c *Conn) OpenSnapshot() (*rdb.File, int64, error) {
	line, err := "", error(nil)
	for line == "" && err == nil {
		line, err = c.readLine()
	}
	if err != nil {
		return nil, 0, err
	}
	size := int64(0)
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok {
		c.eofMark = mark
	} else if size, err = strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64); err != nil || line[0] != '$' {
		return nil, 0, errProtocol
	}
	f, err := rdb.Open(c.r)
	return f, size, err
}

// StartCommandStream switches to the command stream that follows f. f must have been read to its
// end.
func (c *Conn) StartCommandStream(f *rdb.File) error {
	c.setReader(f.Rest())
	b := make([]byte, len(c.eofMark))
	if _, err := io.ReadFull(c.r, b); err != nil {
		return err
	}
	if string(b) != c.eofMark {
		return errProtocol
	}
	return nil
}

// ReadCommand reads the next command and returns it with its size in the stream, in bytes.
func (c *Conn) ReadCommand() (args [][]byte, size int64, err error) { return aof.ReadCommand(c.r) }

// WouldBlock reports whether no data is buffered, so that ReadCommand would have to wait.
func (c *Conn) WouldBlock() bool { return c.r.Buffered() == 0 && c.spool.empty() }

// Ack reports to the source that everything up to offset has been stored.
func (c *Conn) Ack(offset int64) error {
	return c.send("REPLCONF", "ACK", strconv.FormatInt(offset, 10))
}

// SourceOffset returns the source's current offset in the stream with replication ID id. It fails
// if the source has switched to another ID: an open connection may still deliver the old stream,
// and offsets of different streams are not comparable.
func (c *Conn) SourceOffset(id string) (int64, error) {
	r, err := c.Info("replication")
	if err != nil {
		return 0, err
	}
	if now := r["master_replid"]; now != "" && now != id {
		return 0, errors.New("the source has a new replication ID, as after a restart, and the import has not resynchronized yet: see replctl import --status")
	}
	return strconv.ParseInt(r["master_repl_offset"], 10, 64)
}

// KeyCounts returns the number of keys in each non-empty database of the source.
func (c *Conn) KeyCounts() (map[int]int64, error) {
	text, err := c.Do("INFO", "keyspace")
	if err != nil {
		return nil, err
	}
	out := map[int]int64{}
	for line := range strings.Lines(text) {
		var db int
		var keys int64
		if _, err := fmt.Sscanf(line, "db%d:keys=%d,", &db, &keys); err == nil {
			out[db] = keys
		}
	}
	return out, nil
}

// Info returns the fields of a section of the source's INFO.
func (c *Conn) Info(section string) (map[string]string, error) {
	text, err := c.Do("INFO", section)
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, err
}

// AnnounceAddr asks the source to list this replica under addr, which is where its Sentinels will
// connect. It does nothing if addr is empty.
func (c *Conn) AnnounceAddr(addr string) error {
	if addr == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = c.Do("REPLCONF", "ip-address", host, "listening-port", port)
	}
	return err
}

// WithConn opens a new connection to the source, calls do, and closes the connection.
func WithConn(ctx context.Context, s Source, do func(*Conn) error) error {
	c, err := Dial(ctx, s)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}
