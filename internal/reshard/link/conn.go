package link

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"repld/internal/redis/resp"
	"repld/internal/reshard/protocol"
	"repld/wal"
)

const (
	dialTimeout = time.Second
	// silenceTimeout is how long a node may neither read nor write. It answers within 2 s, but a
	// large page may take longer to arrive.
	silenceTimeout = 5 * time.Second

	maxReplyBytes = 16 << 20
	maxPageBytes  = wal.DefaultMaxFrameBytes // a page becomes one record
)

const wrongPortHint = "is this the client port of repld, and do the credentials have a ca.crt if it uses TLS?"

var errInvalidReply = errors.New("invalid reply; " + wrongPortHint)

// conn is a connection to a client port. It serves one request at a time, and is useless after an
// error.
type conn struct {
	raw net.Conn
	w   io.Writer
	r   *bufio.Reader
	// It has no TLS and has had no reply, so the port may be one that requires TLS.
	unproven bool
}

// connect opens a connection and logs in.
func connect(ctx context.Context, dial DialFunc, addr string, creds credentials) (*conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := dial(dialCtx, addr)
	if err != nil {
		return nil, err
	}
	var stream net.Conn = watchedConn{raw}
	if creds.tls != nil {
		config := creds.tls.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr) // without a name, the handshake fails
		stream = tls.Client(stream, config)
	}
	c := &conn{raw: raw, w: stream, r: bufio.NewReader(stream), unproven: creds.tls == nil}
	if err := c.until(ctx, func() error { return c.login(creds) }); err != nil {
		return nil, err
	}
	return c, nil
}

// until calls fn, and closes the connection if fn fails or ctx ends meanwhile.
func (c *conn) until(ctx context.Context, fn func() error) error {
	stop := context.AfterFunc(ctx, c.close)
	err := fn()
	if !stop() {
		return context.Cause(ctx)
	}
	if err != nil {
		c.close()
	}
	return err
}

func (c *conn) close() { _ = c.raw.Close() } // every request is answered or given up

func (c *conn) login(creds credentials) error {
	if creds.password == "" {
		return nil
	}
	if err := c.send("AUTH", creds.user, creds.password); err != nil {
		return err
	}
	if _, err := c.readLine('+'); err != nil {
		return fmt.Errorf("log in as %s: %w", creds.user, err)
	}
	return nil
}

// exchange sends a request and reads its reply.
func (c *conn) exchange(ctx context.Context, request []byte) (reply protocol.Reply, err error) {
	err = c.until(ctx, func() error {
		if err := c.send("REPLD.RESHARD", string(request)); err != nil {
			return err
		}
		reply, err = c.readReply()
		return err
	})
	if err != nil {
		return protocol.Reply{}, err
	}
	return reply, nil
}

func (c *conn) send(args ...string) error {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_, err := c.w.Write(b)
	return err
}

func (c *conn) readReply() (reply protocol.Reply, err error) {
	if _, err := c.readLength('*', 2, 2); err != nil {
		return reply, err
	}
	text, err := c.readBulk(maxReplyBytes)
	if err != nil {
		return reply, err
	}
	if err := json.Unmarshal(text, &reply); err != nil {
		return reply, fmt.Errorf("invalid reply: %w", err)
	}
	reply.Data, err = c.readBulk(maxPageBytes)
	return reply, err
}

func (c *conn) readBulk(limit int64) ([]byte, error) {
	n, err := c.readLength('$', 0, limit)
	if err != nil {
		return nil, err
	}
	b := make([]byte, n+2)
	if _, err := io.ReadFull(c.r, b); err != nil {
		return nil, err
	}
	if string(b[n:]) != "\r\n" {
		return nil, errInvalidReply
	}
	return b[:n], nil
}

func (c *conn) readLength(kind byte, least, most int64) (int64, error) {
	line, err := c.readLine(kind)
	if err != nil {
		return 0, err
	}
	n, ok := resp.ParseInt(line)
	if !ok || n < least || n > most {
		return 0, errInvalidReply
	}
	return n, nil
}

// readLine returns the rest of a line that begins with kind. An error reply becomes an error.
func (c *conn) readLine(kind byte) ([]byte, error) {
	line, err := c.r.ReadSlice('\n')
	c.unproven = c.unproven && len(line) == 0
	switch line = bytes.TrimSuffix(line, []byte("\r\n")); {
	case c.unproven && !errors.Is(err, os.ErrDeadlineExceeded):
		return nil, fmt.Errorf("%w; %s", err, wrongPortHint)
	case len(line) == 0 && err != nil:
		return nil, err
	case len(line) > 0 && line[0] == '-':
		return nil, errors.New(string(line[1:]))
	case len(line) == 0 || line[0] != kind:
		return nil, errInvalidReply
	}
	return line[1:], err
}

// watchedConn fails a read or a write that makes no progress for silenceTimeout.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(silenceTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(silenceTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
