//go:build integration

package server

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"

	"repld/test/support/difftest"
)

// trackingSteps run against both servers. Each line has a connection and a command; ID stands for
// the ID of connection d. After each step, the push messages of connections a and d are read.
const trackingSteps = `
a HELLO 3
d SUBSCRIBE other
a CLIENT TRACKINGINFO
a CLIENT GETREDIR
a CLIENT CACHING YES
a CLIENT TRACKING ON FOO
a CLIENT TRACKING ON
a CLIENT TRACKINGINFO
a GET k
b SET k 1
b SET k 2
a GET k
a SET k 3
a MGET k j
b MSET k 3 j 4
a HGETALL h
b HSET h a 1
a GET k
b EXPIRE k 100
a TTL k
b DEL k
a GET k
b FLUSHALL
b SET k 1
a MULTI
a GET k
a SET k 2
a EXEC
a CLIENT TRACKING ON BCAST
a CLIENT TRACKING ON OPTIN OPTOUT
a CLIENT TRACKING ON PREFIX x
a CLIENT TRACKING OFF
a CLIENT GETREDIR
a GET k
b SET k 1
a CLIENT TRACKING ON OPTIN
a CLIENT TRACKING ON OPTOUT
a GET k
b SET k 2
a CLIENT CACHING NO
a CLIENT CACHING maybe
a CLIENT CACHING YES
a CLIENT TRACKINGINFO
a GET k
a GET j
a CLIENT TRACKINGINFO
b MSET k 3 j 3
a CLIENT CACHING YES
a PING
a GET k
b SET k 3
a CLIENT CACHING YES
a MULTI
a PTTL k
a GET j
a EXEC
a GET i
b MSET i 1 j 2 k 3
a CLIENT TRACKING OFF
a CLIENT TRACKING ON OPTOUT NOLOOP
a CLIENT CACHING YES
a GET k
a SET k 1
b SET k 1
a CLIENT CACHING NO
a CLIENT TRACKINGINFO
a GET k
b SET k 1
a GET k
b SET k 1
a CLIENT TRACKING OFF
a CLIENT TRACKING ON BCAST PREFIX foo PREFIX foobar
a CLIENT TRACKING ON BCAST OPTIN
a CLIENT TRACKING ON BCAST PREFIX foo PREFIX bar
a CLIENT TRACKING ON BCAST PREFIX fo
a CLIENT TRACKING ON BCAST PREFIX x
a CLIENT TRACKINGINFO
b MSET foo2 2 foo1 1 k 2
a SET bar 1
b FLUSHDB
a RESET
a HELLO 3
a CLIENT TRACKING ON BCAST NOLOOP
a SET k 1
b SET k 1
a CLIENT TRACKING OFF
a CLIENT TRACKING ON REDIRECT 99999999
a CLIENT TRACKING ON REDIRECT x
a CLIENT TRACKING ON REDIRECT
a CLIENT TRACKING ON REDIRECT ID REDIRECT ID
a CLIENT TRACKING ON REDIRECT ID
a GET k
b SET k 1
a GET k
b FLUSHALL
d UNSUBSCRIBE
a GET k
b SET k 1
d HELLO 3
d SUBSCRIBE other
a GET k
b SET k 1
a RESET
c CLIENT TRACKING ON
c CLIENT TRACKINGINFO
c GET k
b SET k 2
c GET k
c HELLO 3
a CLIENT TRACKING ON REDIRECT ID
a GET k
d QUIT
b SET k 3
a CLIENT TRACKINGINFO
a HELLO 3
a GET k
b SET k 3
a CLIENT TRACKING ON
a CLIENT TRACKINGINFO
`

// TestTrackingAsRedis compares the content and timing of invalidations with a real redis-server.
func TestTrackingAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startNotifiedServer(t, Options{})
	here, there := dialTrackingClients(t, func() (net.Conn, error) { return net.Dial("unix", path) }), dialTrackingClients(t, redis)
	for i, line := range strings.Split(strings.TrimSpace(trackingSteps), "\n") {
		if got, want := here.step(line), there.step(line); got != want {
			t.Errorf("line %d, %s\n  here:  %s\n  redis: %s", i+1, line, got, want)
		}
	}
}

// trackingClients are connections to one server.
type trackingClients struct {
	by map[string]*peer
	id string // ID of connection d
}

func dialTrackingClients(t *testing.T, dial difftest.Dial) trackingClients {
	all := trackingClients{by: map[string]*peer{}}
	for _, name := range []string{"a", "b", "c", "d"} {
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		all.by[name] = peerOf(t, conn)
	}
	all.id = all.by["d"].do("CLIENT ID")[1:]
	return all
}

// step returns the reply to a command and the push messages that it causes.
func (all trackingClients) step(line string) string {
	name, command, _ := strings.Cut(line, " ")
	said := all.by[name].do(strings.ReplaceAll(command, "ID", all.id))
	if strings.HasPrefix(command, "HELLO") {
		said = "{}"
	}
	if command == "QUIT" {
		delete(all.by, name)
		eventually(all.by["b"].t, "it is gone", func() bool { return all.by["b"].do("CLIENT LIST ID "+all.id) == `""` })
	}
	if command == "MULTI" || said == "+QUEUED" {
		return said // PING would be queued too
	}
	for _, name := range slices.Sorted(maps.Keys(all.by)) {
		if heard := all.by[name].pushedMessages(); len(heard) > 0 {
			said += " " + name + " hears " + strings.Join(heard, " ")
		}
	}
	return strings.ReplaceAll(said, ":"+all.id, ":ID")
}

// A client that reads a value while it changes either gets an invalidation after the reply or reads
// the new value.
func TestNoStaleValue(t *testing.T) {
	_, path := startNotifiedServer(t, Options{})
	reader, writer := dial(t, path), dial(t, path)
	reader.do("HELLO 3")
	for _, mode := range []string{"ON", "ON OPTIN", "ON BCAST"} {
		reader.do("CLIENT TRACKING " + mode)
		for i := range 500 {
			value := fmt.Sprintf("%q", fmt.Sprint(i))
			writer.send(encode("SET", "k", fmt.Sprint(i)))
			if mode == "ON OPTIN" {
				reader.send(encode("CLIENT", "CACHING", "YES") + encode("MULTI") + encode("GET", "k") + encode("EXEC"))
				value = "[" + value + "]"
			} else {
				reader.send(encode("GET", "k"))
			}
			writer.reply()
			kept := ""
			// The first PING may share a batch with the read and be answered with it.
			for _, m := range append(reader.pushedMessages(), reader.pushedMessages()...) {
				switch {
				case strings.HasPrefix(m, `["invalidate"`):
					kept = ""
				case m[0] != '+':
					kept = m
				}
			}
			if kept != "" && kept != value {
				t.Fatalf("%s: keeps %s, and the value is %s", mode, kept, value)
			}
		}
		reader.do("CLIENT TRACKING OFF")
	}
}

// A standby sends invalidations for the changes that it applies, after the replies, whichever node
// executed the read.
func TestTrackingWhereCommandsAreForwarded(t *testing.T) {
	b := newFake(t)
	makeStandby(b)
	active, open := activeNode(t)
	s, path := startServer(t, Options{Backend: b, Forward: &fakeForwarder{changed: make(chan struct{}), open: open}})
	active.mu.Lock()
	active.applied = s.Applied // as if the standby had applied the same frames
	active.mu.Unlock()
	reader, writer := dial(t, path), dial(t, path)
	reader.do("HELLO 3")
	expect := func(what, want string) {
		t.Helper()
		if got := strings.Join(reader.pushedMessages(), " "); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	reader.do("CLIENT TRACKING ON OPTIN NOLOOP")
	reader.send(encode("CLIENT", "CACHING", "YES") + encode("GET", "a") + encode("GET", "b"))
	expect("read", "+OK nil nil")
	writer.do("MSET a 1 b 1")
	expect("one of two was to be kept", `["invalidate" ["a"]]`)
	reader.send(encode("CLIENT", "CACHING", "YES") + encode("MULTI") + encode("GET", "a") + encode("GET", "b") + encode("EXEC") + encode("GET", "c"))
	expect("transaction", `+OK +OK +QUEUED +QUEUED ["1" "1"] nil`)
	writer.do("MSET a 2 b 2 c 2")
	expect("what a transaction has read", `["invalidate" ["a"]] ["invalidate" ["b"]]`)

	b.knobs.Lock()
	b.knobs.status.Mode = "lagged"
	b.knobs.Unlock()
	reader.do("GET a")
	expect("from a node that applies late", `["invalidate" ["a"]]`)
}
