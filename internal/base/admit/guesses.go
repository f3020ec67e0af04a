package admit

import (
	"sync"
	"time"
)

// Guesses slow down who tries one password after the other. The zero value is ready.
type Guesses struct {
	mu    sync.Mutex
	hosts map[string]*guesser
}

type guesser struct {
	wrong int
	next  time.Time // when the next wrong password is answered
}

const (
	freeGuesses = 3 // a person's mistakes
	mostHosts   = 4096
	guessPause  = 50 * time.Millisecond
	guessMost   = 2 * time.Second // so that the connection of one who waits is not taken for dead
)

// Wrong notes a wrong password from host and says how long to wait before that is answered. All of a host's connections wait in one line. Right passwords never wait.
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
