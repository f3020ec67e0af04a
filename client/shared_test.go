package client

import (
	"errors"
	"net/url"
	"strings"
	"testing"
)

func TestConnectionCommandsAreRefused(t *testing.T) {
	c := newClient(t, Options{Addrs: []string{"a:1"}})
	if err := c.Close(); err != nil { // a command that passes the check gets ErrClosed
		t.Fatal(err)
	}
	for _, x := range []struct {
		args   []any
		advice string // "" if the command is allowed
	}{
		{[]any{"MULTI"}, "EVAL"},
		{[]any{"watch", "k"}, "EVAL"},
		{[]any{[]byte("Select"), 1}, "Options.Database"},
		{[]any{new("auth"), "app", "secret"}, "Options.User"},
		{[]any{"HELLO", 2}, "Options.User"},
		{[]any{&url.URL{Path: "reset"}}, "Close"}, // a BinaryMarshaler
		{[]any{"REPLD.RECEIPTS", "ON"}, "WriteReceipt"},
		{[]any{"SUBSCRIBE", "news"}, "go-redis"},
		{[]any{"client", []byte("reply"), "off"}, "go-redis"},
		{[]any{"ASKING"}, "go-redis"},
		{[]any{"CLIENT", "NO-EVICT", "ON"}, "go-redis"},
		{[]any{"CLIENT", "NO-TOUCH", "ON"}, "go-redis"},
		{[]any{"script", "debug", "yes"}, "go-redis"},
		{[]any{"SCRIPT", "LOAD", "return 1"}, ""},
		{[]any{"HELLO"}, ""},
		{[]any{"CLIENT"}, ""},
		{[]any{"CLIENT", "ID"}, ""},
		{[]any{"GET", "multi"}, ""},
		{[]any{(*string)(nil)}, ""},
		{nil, ""},
	} {
		_, read := c.Read(t.Context(), x.args...)
		_, write := c.Write(t.Context(), x.args...)
		for _, err := range []error{read, write} {
			refused := errors.Is(err, ErrSharedConnection)
			text := err.Error()
			if refused != (x.advice != "") || !strings.Contains(text, x.advice) || strings.Contains(text, "secret") {
				t.Errorf("%v: %v", x.args, err)
			}
		}
	}
}
