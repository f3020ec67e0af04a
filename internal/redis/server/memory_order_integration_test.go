//go:build integration

package server

import (
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R29: reads that fill the active and writes that fill the standby do not wait for each other.
func TestNodesDoNotWaitForEachOther(t *testing.T) {
	set := encode("SET", "k", value100k)
	for name, write := range map[string]struct {
		valueKiB int
		request  string
		replies  []string
	}{
		"large replies":         {256, writeWithLargeReply, repliesToLargeWrite},
		"large requests":        {256, set, []string{"+OK"}},
		"reads above an eighth": {1030, set, []string{"+OK"}},
		"transactions": {
			1030, "MULTI\r\n" + set + "EXEC\r\n", []string{"+OK", "+QUEUED", "[+OK"},
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			o := pairOptions{active: smallBudget(), standby: smallBudget()}
			p := newSimulatedPairWith(t, o)
			p.connect(p.active).args("SET", "large", strings.Repeat("x", write.valueKiB<<10))
			others := occupy(o.active, 3600<<10)
			start := func(n int, request string) (clients []*peer) {
				for range n {
					c := p.connect(p.standby)
					c.send(request)
					clients = append(clients, c)
				}
				passTime(20 * simulatedLatency)
				return clients
			}
			readers := start(12, "GET large\r\n")
			writers := start(24, write.request)
			began := time.Now()
			others.Set(0)
			for _, c := range readers {
				c.expectPrefixes(`"xxx`)
			}
			for _, c := range writers {
				c.expectPrefixes(write.replies...)
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("took %v", took)
			}
		})
	}
}
