package admit

import (
	"sync"
	"time"
)

// AuthThrottle slows down password guessing. The zero value is ready to use.
type Guesses struct {
	mu    sync.Mutex
	hosts map[string]*guesser
}

type guesser struct {
	wrong int
	next  time.Time // when the next wrong password is answered
}

const (
	freeGuesses = 3 // not delayed, to allow for typos
	mostHosts   = 4096
	guessPause  = 50 * time.Millisecond
	guessMost   = 2 * time.Second // so that a waiting connection is not considered dead
)

// RecordFailure records a wrong password from host and returns how long to delay the reply. The
// delays accumulate across all of a host's connections. Correct passwords are never delayed.
func (g *Guesses) Wrong(host string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if g.hosts == nil || len(g.hosts) > mostHosts {
		g.hosts = map[string]*guesser{}
	}
	x := g.hosts[host]
	if x == nil || now.Sub(x.next) > NotesEvery {
		x = &guesser{next: now}
		g.hosts[host] = x
	}
	if x.wrong++; x.wrong <= freeGuesses {
		x.next = now
		return 0
	}
	x.next = x.next.Add(guessPause)
	if x.next.Before(now) {
		x.next = now.Add(guessPause)
	}
	if most := now.Add(guessMost); x.next.After(most) {
		x.next = most
	}
	return x.next.Sub(now)
}
