package psyncclient

import (
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
)

// answering returns a Conn that reads replies, whatever it sends.
func answering(t *testing.T, replies string) *Conn {
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, server) }()
	c := NewConn(t.Context(), client)
	c.setReader(strings.NewReader(replies))
	return c
}

func TestDoArrayReadsOneWholeReply(t *testing.T) {
	for _, x := range []struct {
		reply string
		want  []any
		err   error
	}{
		{"*-1\r\n", nil, nil},
		{"*0\r\n", []any{}, nil},
		{"*2\r\n*2\r\n$2\r\n\r\n\r\n:7\r\n$-1\r\n", []any{[]any{"\r\n", "7"}, nil}, nil},
		{"*2\r\n-OOM\r\n+OK\r\n", []any{Error("OOM"), "OK"}, nil},
		{"-LOADING\r\n", nil, Error("LOADING")},
		{"+OK\r\n", nil, errProtocol},
	} {
		c := answering(t, x.reply+"+next\r\n")
		if got, err := c.DoArray("X"); !reflect.DeepEqual(got, x.want) || !errors.Is(err, x.err) {
			t.Errorf("%q: got %#v, %v", x.reply, got, err)
		}
		if next, err := c.Do("X"); next != "next" {
			t.Errorf("after %q: got %q, %v", x.reply, next, err)
		}
	}
}

func TestInvalidReplyFailsLaterCalls(t *testing.T) {
	tooDeep := strings.Repeat("*1\r\n", 9)
	for _, reply := range []string{"HTTP/1.1 400\r\n", "*-2\r\n", "*1\r\n$536870913\r\n", tooDeep} {
		c := answering(t, reply+"+next\r\n")
		_, first := c.DoArray("X")
		_, second := c.Do("X")
		if !errors.Is(first, errProtocol) || !errors.Is(second, errProtocol) {
			t.Errorf("%q: got %v, then %v", reply, first, second)
		}
	}
}
