package forward

import (
	"bytes"
	"testing"

	"repld/test/support/seed"
)

// Each element of a reply that a relay accepts is part of the result.
func FuzzRelayReplies(f *testing.F) {
	seed.Add(f, []byte("name 7 42  news hello s shard text"))
	seed.Add(f, []byte(" news s shard"))
	seed.Add(f, []byte("name 7 42 l news 0 k key  f   a 42 "))
	f.Fuzz(func(t *testing.T, text []byte) {
		reply := bytes.Split(text, []byte(" "))
		flags := 0
		for i := 3; i < len(reply); i += 3 {
			if mark := string(reply[i]); mark == FlushMark || mark == AppliedMark {
				flags++
			}
		}
		p, err := parseMessages(reply)
		if n := len(p.Messages) + len(p.Lost) + len(p.Stale.Keys) + flags; err == nil && 3+3*n != len(reply) {
			t.Errorf("%d entries in %q", n, reply)
		}
		if list, err := parseChannels(reply); err == nil && 2*len(list) != len(reply) {
			t.Errorf("%d channels in %q", len(list), reply)
		}
	})
}
