//go:build integration

package server

import (
	"strconv"
	"strings"
	"testing"

	"repld/internal/redis/conn"
)

func TestMissScore(t *testing.T) {
	// m is a read that misses, h one that hits, and w a write.
	for pattern, want := range map[string]bool{"m": true, "mhh": true, "mmmmmmmmmw": true, "h": false, "mhhhhh": false, "mw": false} {
		for _, score := range []missScore{0, maxMissScore} {
			for _, c := range strings.Repeat(pattern, 100) {
				if c == 'w' {
					score.recordWrite()
				} else {
					score.recordRead(c == 'm')
				}
			}
			if cold := score >= coldScore; cold != want {
				t.Errorf("%s: cold is %v, want %v", pattern, cold, want)
			}
		}
	}
}

// step feeds line to a session, if it is not empty, and executes it up to its next wait.
func step(t *testing.T, s *Session, line string) conn.State {
	if line != "" {
		s.Input().Feed([]byte(line + "\r\n"))
	}
	for {
		switch st := s.Step(t.Context()); st {
		case conn.Waiting:
			<-s.ResultReady()
			s.SettleBatch()
		case conn.Flush, conn.Deliver:
		default:
			return st
		}
	}
}

func coldSession(t *testing.T) *Session {
	s, _ := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(10, "k# PAD")).fakeBackend})
	return newSession(s, 1, "here", "there", false)
}

func TestMissScoreFollowsCommands(t *testing.T) {
	session := coldSession(t)
	scoreAfter := func(line string) missScore {
		step(t, session, line)
		return session.reads.misses
	}
	miss, hit, write := scoreAfter("GET k4"), scoreAfter("GET k4"), scoreAfter("SET k4 v")
	if miss <= hit || hit <= write {
		t.Errorf("scores after a miss, a hit and a write: %d, %d, %d", miss, hit, write)
	}
}

// A read is retried without a fetch only once. It then gets a goroutine that may wait for the disk.
func TestRetryWithoutFetchOnlyOnce(t *testing.T) {
	session := coldSession(t)
	session.SetOnLoop(true)
	session.Input().Feed([]byte("EXISTS k4\r\n"))
	for _, want := range []bool{true, false} {
		if st := step(t, session, ""); st != conn.Blocking || session.RetryWithoutFetch(func() bool { return true }) != want {
			t.Fatalf("state %d; want a retry: %v", st, want)
		}
	}
	session.SetOnLoop(false)
	step(t, session, "")
	expect(t, []string{string(session.Output())}, ":1\r\n")
}

// Each client gets its own replies, in order, while it moves between its loop and the workers.
func TestColdQueueWithManyClients(t *testing.T) {
	const clients, rounds = 32, 30
	_, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(clients*rounds+1, "k# # k#x PAD")).fakeBackend})
	var peers []*peer
	for range clients {
		peers = append(peers, dial(t, path))
	}
	for round := range rounds {
		n := func(client int) string { return strconv.Itoa(1 + client*rounds + round) }
		for i, p := range peers {
			p.send(encode("GET", "k"+n(i)))
		}
		for i, p := range peers {
			p.send(encode("ECHO", "after"))
			expect(t, []string{p.reply(), p.reply()}, strconv.Quote(n(i)), `"after"`)
		}
	}
}
