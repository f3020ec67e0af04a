package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// pipeline sends any commands in one write and reads their replies. It builds each command in
// place, so that a request allocates nothing.
type pipeline struct {
	*respConn
	buf, word []byte
	commands  []queuedCommand

	// The bulk strings of the last reply, concatenated, and the end of each.
	text []byte
	ends []int

	refused int // commands that got -OOM
}

// queuedCommand is a command of a pipeline.
type queuedCommand struct {
	name     string
	from, to int  // position in the buffer
	required bool // a null, empty or zero reply is an error
}

// command starts a command with the given number of arguments.
func (p *pipeline) command(name string, arguments int) *pipeline {
	p.commands = append(p.commands, queuedCommand{name: name, from: len(p.buf)})
	p.buf = append(strconv.AppendInt(append(p.buf, '*'), int64(1+arguments), 10), '\r', '\n')
	return p.words(name)
}

// required makes a null, empty or zero reply to the current command an error.
func (p *pipeline) required() { p.commands[len(p.commands)-1].required = true }

func (p *pipeline) bytes(b []byte) *pipeline {
	p.buf = append(strconv.AppendInt(append(p.buf, '$'), int64(len(b)), 10), '\r', '\n')
	p.buf = append(append(p.buf, b...), '\r', '\n')
	p.commands[len(p.commands)-1].to = len(p.buf)
	return p
}

func (p *pipeline) words(words ...string) *pipeline {
	for _, w := range words {
		p.word = append(p.word[:0], w...)
		p.bytes(p.word)
	}
	return p
}

// numbered adds an argument that consists of prefix and n.
func (p *pipeline) numbered(prefix string, n int) *pipeline {
	p.word = strconv.AppendInt(append(p.word[:0], prefix...), int64(n), 10)
	return p.bytes(p.word)
}

func (p *pipeline) number(n int) *pipeline { return p.numbered("", n) }

// flush sends the queued commands and reads their replies. It repeats a command that got -OOM after
// the others, until eviction has made room or the connection's deadline has passed.
func (p *pipeline) flush() error {
	for len(p.commands) > 0 {
		if _, err := p.Write(p.buf); err != nil {
			return err
		}
		sent, commands := p.buf, p.commands
		p.buf, p.commands = p.buf[:0], p.commands[:0]
		for _, c := range commands {
			p.text, p.ends = p.text[:0], p.ends[:0]
			empty, err := p.readValue()
			switch {
			case isOutOfMemory(err):
				p.refused++
				from := len(p.buf)
				p.buf = append(p.buf, sent[c.from:c.to]...)
				c.from, c.to = from, len(p.buf)
				p.commands = append(p.commands, c)
			case err != nil:
				return fmt.Errorf("%s: %w", c.name, err)
			case empty && c.required:
				return fmt.Errorf("%s: %w: it found nothing", c.name, errReply)
			}
		}
		if len(p.commands) > 0 {
			time.Sleep(5 * time.Millisecond)
		}
	}
	return nil
}

func isOutOfMemory(err error) bool {
	refusal, ok := errors.AsType[errRefused](err)
	return ok && strings.HasPrefix(string(refusal), "OOM")
}

// readValue reads a RESP2 value, and reports whether it is null, empty or zero.
func (p *pipeline) readValue() (empty bool, err error) {
	head, err := p.line()
	if err != nil || head[0] == '+' {
		return false, err
	}
	kind := head[0]
	n, err := strconv.Atoi(string(head[1:]))
	switch {
	case err != nil:
		return false, fmt.Errorf("%w: %q", errReply, head)
	case kind == '*':
		for i := 0; i < n && err == nil; i++ {
			_, err = p.readValue()
		}
	case kind == '$' && n >= 0:
		var b []byte
		if b, err = p.r.Peek(n + 2); err == nil {
			p.text = append(p.text, b[:n]...)
			p.ends = append(p.ends, len(p.text))
			_, err = p.r.Discard(n + 2)
		}
	}
	return n <= 0, err
}

// replyString returns bulk string i of the last reply, or nil. It is valid until the next flush.
func (p *pipeline) replyString(i int) []byte {
	switch {
	case i >= len(p.ends):
		return nil
	case i == 0:
		return p.text[:p.ends[0]]
	}
	return p.text[p.ends[i-1]:p.ends[i]]
}

// withPipeline calls fn with a new connection, and sends what fn has left in the queue.
func withPipeline(address string, fn func(*pipeline) error) error {
	conn, err := dialResp(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Minute)); err != nil {
		return err
	}
	p := &pipeline{respConn: conn}
	if err := fn(p); err != nil {
		return err
	}
	return p.flush()
}

// infoField returns a number from a section of INFO.
func infoField(address, section, name string) (n int, err error) {
	err = withPipeline(address, func(p *pipeline) error {
		if err := p.command("INFO", 1).words(section).flush(); err != nil {
			return err
		}
		_, rest, _ := strings.Cut(string(p.replyString(0)), "\n"+name+":")
		if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
			return fmt.Errorf("%s in INFO %s: %w", name, section, err)
		}
		return nil
	})
	return n, err
}
