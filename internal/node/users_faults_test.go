package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// userLoad is clients on all nodes of a cluster whose nodes fail.
type userLoad struct {
	t    *testing.T
	done chan struct{}

	mu      sync.Mutex
	sockets map[string]*socket // of the latest run of each node

	password atomic.Int64 // the number of the password that the clients of app must use
	deleted  atomic.Int64 // the temporary users up to this number are deleted
	writes   atomic.Int64
}

func (l *userLoad) listen(name string, m *testNode) {
	s := listenUnix(l.t)
	go func() { _ = m.server.Serve(s.Listener, false) }() // until the node stops
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sockets[name] = s
}

// connect returns a client of the node, or nil if that is down.
func (l *userLoad) connect(node string) *userClient {
	l.mu.Lock()
	s := l.sockets[node]
	l.mu.Unlock()
	conn, err := s.dial(l.t.Context(), lanDelay)
	if err != nil {
		return nil
	}
	return newUserClient(l.t, conn)
}

// pause waits between two commands, and returns false when the load ends.
func (l *userLoad) pause() bool {
	select {
	case <-l.done:
		return false
	case <-time.After(50 * time.Millisecond):
		return true
	}
}

// causedByFault reports whether a reply is one that any client may get while nodes fail.
func causedByFault(reply string) bool {
	code, _, _ := strings.Cut(reply, " ")
	return contains([]string{closed, "-MASTERDOWN", "-READONLY", "-LOADING", "-TRYAGAIN", "-NOREPLICAS", "-UNKNOWN"}, code)
}

// runApp writes as the user app. It follows the manual: it reconnects with a new password once it
// is told of it, and then reports that in using.
func (l *userLoad) runApp(node string, using *atomic.Int64) {
	for l.pause() {
		password := l.password.Load()
		using.Store(password)
		c := l.connect(node)
		if c == nil {
			continue
		}
		reply := c.do(fmt.Sprint("AUTH app p", password))
		for reply == "+OK" && password == l.password.Load() && l.pause() {
			if reply = c.do("SET key value"); reply == "+OK" {
				l.writes.Add(1)
			}
		}
		if _ = c.conn.Close(); reply != "+OK" && !causedByFault(reply) {
			l.t.Errorf("the client of %s with password %d got %s", node, password, reply)
		}
	}
}

// runIntruder keeps using each temporary user until it is refused. No command that it sends after
// the deletion has returned may succeed.
func (l *userLoad) runIntruder(node, command string) {
	for l.pause() {
		user := l.deleted.Load() + 1
		c := l.connect(node)
		if c == nil {
			continue
		}
		for next := fmt.Sprintf("AUTH temp%d t", user); l.pause(); next = command {
			late := l.deleted.Load() >= user
			if reply := c.do(next); reply[0] != '+' {
				break
			} else if late {
				l.t.Errorf("node %s has served %s of the deleted user temp%d", node, next, user)
				break
			}
		}
		_ = c.conn.Close()
	}
}

// change repeats a command on random nodes until one has confirmed it.
func (l *userLoad) change(r *rand.Rand, command string) {
	for range 100 {
		if c := l.connect(string(rune('a' + r.IntN(3)))); c != nil {
			reply := c.do(command)
			if _ = c.conn.Close(); reply == "+OK" || reply[0] == ':' {
				return
			} else if !causedByFault(reply) {
				l.t.Errorf("%s: %s", command, reply)
				return
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	l.t.Errorf("%s was never confirmed", command)
}

// operate rotates the password of app and deletes a temporary user, again and again.
func (l *userLoad) operate(r *rand.Rand, using []atomic.Int64) {
	for round := int64(1); l.pause(); round++ {
		l.change(r, fmt.Sprintf("ACL SETUSER temp%d on >t %s", round, allRights))
		l.change(r, fmt.Sprint("ACL SETUSER app >p", round))
		l.password.Store(round)
		time.Sleep(300 * time.Millisecond) // the temporary user is in use meanwhile
		l.change(r, fmt.Sprint("ACL DELUSER temp", round))
		l.deleted.Store(round)
		for i := range using {
			for using[i].Load() < round {
				if !l.pause() {
					return
				}
			}
		}
		l.change(r, fmt.Sprint("ACL SETUSER app resetpass >p", round))
	}
}

// Under forwarded load, while nodes are killed and cut off, a rotation refuses no client that
// follows the manual, and no node serves a user whose deletion has returned.
// Security: SEC11.
func TestUsersUnderFaults(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testUsersUnderFaults)
}
func testUsersUnderFaults(t *testing.T) {
	start := seed.Seed(t)
	c, f, _ := startUserCluster(t)
	l := &userLoad{t: t, done: make(chan struct{}), sockets: map[string]*socket{}}
	for name, m := range c.nodes {
		l.listen(name, m)
	}
	faults, choices := rand.New(rand.NewPCG(start, 1)), rand.New(rand.NewPCG(start, 2))
	l.change(choices, "ACL SETUSER app on >p0 "+allRights)
	var clients sync.WaitGroup
	stop := sync.OnceFunc(func() { close(l.done); clients.Wait() })
	defer stop()
	using := make([]atomic.Int64, len(c.names))
	for i, name := range c.names {
		clients.Go(func() { l.runApp(name, &using[i]) })
		clients.Go(func() { l.runIntruder(name, "PING") })
		clients.Go(func() { l.runIntruder(name, "SET temp value") })
	}
	clients.Go(func() { l.operate(choices, using) })

	upTo := func(d time.Duration) time.Duration { return time.Duration(faults.Int64N(int64(d))) }
	for range 8 {
		time.Sleep(upTo(2 * time.Second))
		victim := c.waitElected(0)
		if faults.IntN(2) == 0 {
			victim = c.others(victim)[faults.IntN(2)]
		}
		f.isolate(victim, c.others(victim)...)
		killed := faults.IntN(2) == 0
		if killed {
			c.stop(victim) // the other nodes hear nothing of it
		}
		time.Sleep(upTo(4 * time.Second))
		if f.heal(); killed {
			c.start(victim)
			l.listen(victim, c.nodes[victim])
		}
		until(t, func() error {
			return errors.Join(c.nodes["a"].group.Ready(), c.nodes["b"].group.Ready(), c.nodes["c"].group.Ready())
		})
	}
	stop()
	t.Logf("%d rotations, %d deletions, %d writes, %d epochs", l.password.Load(), l.deleted.Load(), l.writes.Load(), c.nodes["a"].epoch())
	if l.deleted.Load() < 5 || l.writes.Load() < 200 {
		t.Error("too little has happened for this run to show anything")
	}
}
