package clientfleet

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
)

// errRefused means that a server has answered, but not as the client needs.
var errRefused = errors.New("refused")

// Conn is a RESP2 connection with small buffers. It has no timeout, and is closed when the context
// of [Route.Dial] ends.
type Conn struct {
	stream  net.Conn
	replies *bufio.Reader
	close   func()
}

// Close closes the connection.
func (c *Conn) Close() { c.close() }

// Do sends a command, and returns the strings and numbers in its reply, without their nesting. An
// error reply is an error.
func (c *Conn) Do(args ...string) ([]string, error) { return c.pipeline(args) }

// pipeline is like [Conn.Do] for several commands, and returns the last reply.
func (c *Conn) pipeline(commands ...[]string) (last []string, err error) {
	if err := c.send(commands...); err != nil {
		return nil, err
	}
	for _, args := range commands {
		if last, err = c.appendReply(nil); err != nil {
			return nil, fmt.Errorf("%s: %w", args[0], err)
		}
	}
	return last, nil
}

func (c *Conn) send(commands ...[]string) error {
	var request []byte
	for _, args := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	_, err := c.stream.Write(request)
	return err
}

func (c *Conn) appendReply(to []string) ([]string, error) {
	line, err := c.replies.ReadString('\n')
	if err != nil {
		return nil, err
	}
	kind, text := line[0], strings.TrimSpace(line[1:])
	n, err := strconv.Atoi(text)
	switch {
	case kind == '+' || kind == ':':
		return append(to, text), nil
	case err != nil:
		return nil, fmt.Errorf("%w: %c%s", errRefused, kind, text)
	case n < 0:
		return to, nil
	case kind == '$':
		value := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(c.replies, value)
		return append(to, string(value[:n])), err
	}
	for range n {
		if to, err = c.appendReply(to); err != nil {
			return nil, err
		}
	}
	return to, nil
}
