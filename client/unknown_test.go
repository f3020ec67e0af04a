//go:build integration

package client

import (
	"errors"
	"testing"
)

// R13: an error that a node gives before it looks up the id does not settle an earlier try.
func TestDoStaysUnknownAfterRejection(t *testing.T) {
	for reply, unknown := range map[string]bool{
		"-BUSY a script runs": true, "-NOPERM not allowed": true, "-WRONGTYPE not a string": false,
	} {
		tries := 0
		f := startFake(t, "active", 1, func(string) string {
			if tries++; tries == 1 {
				return "" // the connection breaks
			}
			return reply
		})
		_, err := newClient(t, Options{Addrs: []string{f.addr}}).Do(t.Context(), "id", "INCR", "n")
		var answered *ServerError
		if errors.Is(err, ErrUnknown) != unknown || !errors.As(err, &answered) {
			t.Errorf("%s: %v", reply, err)
		}
	}
}
