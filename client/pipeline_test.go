package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R13: each command of a pipeline has the outcome and the retries of its single call, except that
// no read runs after a later write.
func TestPipelineRetries(t *testing.T) {
	commands := []Command{
		Write("SET", "a"), Do("id", "INCR"), Read("GET", "nil"), Write("SET", "b"), Read("GET", "b"),
	}
	const once = "REPLD.ONCE id 3600000 INCR"
	for name, x := range map[string]struct {
		first   map[string]string // the first reply to a command; "" closes the connection
		again   []string
		results string
	}{
		"answered": {results: "OK OK nil OK OK"},
		"an error": {first: map[string]string{"SET a": "-WRONGTYPE no"}, results: "WRONGTYPE OK nil OK OK"},
		"refused": {
			first: map[string]string{once: "-READONLY no", "SET b": "-READONLY no"},
			again: []string{once, "GET nil", "SET b", "GET b"}, results: "OK OK nil OK OK",
		},
		"unknown": {
			first: map[string]string{"SET a": "-UNKNOWN no", once: "-UNKNOWN no"},
			again: []string{once, "GET b"}, results: "unknown OK unknown OK OK",
		},
		"closed": {
			first: map[string]string{"GET b": ""},
			again: []string{once, "GET b"}, results: "unknown OK unknown unknown OK",
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var mu sync.Mutex
			w := newWorld(t)
			node := w.start("a:1", "active", 1, func(cmd string) string {
				mu.Lock()
				defer mu.Unlock()
				reply, first := x.first[cmd]
				delete(x.first, cmd)
				switch {
				case first:
					return reply
				case cmd == "GET nil":
					return "_"
				}
				return "+OK"
			})
			results, err := w.client(Options{Addrs: []string{"a:1"}}).Pipeline(t.Context(), commands...)
			if got := describe(results); got != x.results || (err == nil) != strings.HasPrefix(got, "OK") {
				t.Errorf("got %s and %v, want %s", got, err, x.results)
			}
			if again := node.commands()[len(commands):]; !slices.Equal(again, x.again) {
				t.Errorf("sent again: %q, want %q", again, x.again)
			}
		})
	}
}

func describe(results []Result) string {
	var words []string
	for _, r := range results {
		reply, _ := errors.AsType[*ServerError](r.Err)
		switch {
		case errors.Is(r.Err, ErrNil):
			words = append(words, "nil")
		case errors.Is(r.Err, ErrUnknown):
			words = append(words, "unknown")
		case reply != nil:
			words = append(words, reply.Code)
		case r.Err != nil:
			words = append(words, r.Err.Error())
		default:
			words = append(words, fmt.Sprint(r.Value))
		}
	}
	return strings.Join(words, " ")
}

func TestPipelineTakesOneRoundTrip(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		node := w.start("a:1", "active", 1, replyOK)
		c := w.client(Options{Addrs: []string{"a:1"}})
		mustWrite(t, c)
		began := time.Now()
		results, err := c.Pipeline(t.Context(), slices.Repeat([]Command{Read("GET", "k")}, 100)...)
		if took := time.Since(began); err != nil || len(results) != 100 || took != 2*time.Millisecond {
			t.Errorf("%d results after %s: %v", len(results), took, err)
		}
		for _, invalid := range []Command{Write("MULTI"), Do("", "INCR", "n"), {}} {
			results, err = c.Pipeline(t.Context(), Write("SET", "k", "v"), invalid)
			if err == nil || results[0].Err == nil || len(node.commands()) != 101 {
				t.Errorf("with %v: %v, after %d commands", invalid, results, len(node.commands()))
			}
		}
		_, err = c.Pipeline(t.Context(), Write("SET", "k", make([]byte, 1<<20)), Write("SET", "k", struct{}{}))
		if !errors.Is(err, errNotEncoded) || len(node.commands()) != 101 {
			t.Errorf("with a struct: %v, after %d commands", err, len(node.commands()))
		}
		if results, err := c.Pipeline(t.Context()); len(results) != 0 || err != nil {
			t.Errorf("an empty pipeline: %v, %v", results, err)
		}
	})
}
