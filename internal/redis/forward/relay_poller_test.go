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
	f.Fuzz(func(t *testing.T, text []byte) {
		reply := bytes.Split(text, []byte(" "))
		if _, list, err := parseMessages(reply); err == nil && 3+3*len(list) != len(reply) {
			t.Errorf("%d messages in %q", len(list), reply)
		}
		if list, err := parseChannels(reply); err == nil && 2*len(list) != len(reply) {
			t.Errorf("%d channels in %q", len(list), reply)
		}
	})
}
