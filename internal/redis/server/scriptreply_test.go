//go:build integration

package server

import (
	"strings"
	"testing"
)

// Scripts reuse buffers. A reply overflow in one script must not affect the next.
func TestScriptAfterATooLongReply(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), MaxOutputBytes: 1 << 20})
	p := dial(t, path)
	p.do("SETRANGE k 600000 x")
	if got := p.do("EVAL return#redis.call('mget','k','k') 0"); !strings.Contains(got, "output_limit") {
		t.Fatalf("got %.100s", got)
	}
	if got := p.do("EVAL return(redis.call('strlen','k')) 0"); got != ":600001" {
		t.Errorf("the next one got %s", got)
	}
}
