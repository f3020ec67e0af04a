package connlimit

import (
	"sync"
	"time"
)

// AuthThrottle slows down password guessing. The zero value is ready to use.
type AuthThrottle struct {
	mu    sync.Mutex
	hosts map[string]*hostFailures
}

type hostFailures struct {
	failures int
	next     time.Time // when the next wrong password is answered
}

const (
	freeFailures    = 3 // not delayed, to allow for typos
	maxHosts        = 4096
	failureDelay    = 50 * time.Millisecond
	maxFailureDelay = 2 * time.Second // so that a waiting connection is not considered dead
)

// RecordFailure records a wrong password from host and returns how long to delay the reply. The
// delays accumulate across all of a host's connections. Correct passwords are never delayed.
func (g *AuthThrottle) RecordFailure(host string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if g.hosts == nil || len(g.hosts) > maxHosts {
		g.hosts = map[string]*hostFailures{}
	}
	x := g.hosts[host]
	if x == nil || now.Sub(x.next) > LogInterval {
		x = &hostFailures{next: now}
		g.hosts[host] = x
	}
	if x.failures++; x.failures <= freeFailures {
		x.next = now
		return 0
	}
	x.next = x.next.Add(failureDelay)
	if x.next.Before(now) {
		x.next = now.Add(failureDelay)
	}
	if most := now.Add(maxFailureDelay); x.next.After(most) {
		x.next = most
	}
	return x.next.Sub(now)
}
