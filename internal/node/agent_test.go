package node

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"repld/internal/agent"
	"repld/internal/base/userfolder"
	"repld/internal/operate/admin"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
	"repld/test/support/bubble"
	"repld/test/support/memnet"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// agentSite is a cluster whose client ports are on a network with agents, in simulated time.
type agentSite struct {
	*cluster
	peers   *lan
	clients *memnet.Network
	ports   map[string]*memnet.Endpoint // by node
	slow    atomic.Bool                 // each write on that network takes up to 20 ms
}

func appUser(t *testing.T, passwords ...string) *acl.List {
	rules := "user app on ~* &* +@all -@admin"
	for _, p := range passwords {
		rules += fmt.Sprintf(" #%x", sha256.Sum256([]byte(p)))
	}
	list, err := server.ParseACL(rules)
	requireNoError(t, err)
	return list
}

func newAgentSite(t *testing.T) *agentSite {
	s := &agentSite{ports: map[string]*memnet.Endpoint{}}
	latency := func(_, _ string) time.Duration {
		if s.slow.Load() {
			return rand.N(20 * time.Millisecond)
		}
		return lanDelay(0)
	}
	s.clients = memnet.NewNetwork(memnet.Options{Latency: latency, Refused: syscall.ECONNREFUSED})
	s.cluster, s.peers = newAutoCluster(t, func(_ string, o *Options) {
		useDefaultHeartbeats(o)
		o.Client.ACL = appUser(t, "pw")
		for i := range o.Peers {
			o.Peers[i].Client = o.Peers[i].Name + ":6379"
		}
	})
	s.started = func(m *testNode) {
		port := s.clients.Attach(m.o.Name + ":6379")
		s.ports[m.o.Name] = port
		l, err := port.Listen()
		requireNoError(t, err)
		go func() { _ = m.server.Serve(l, true) }() // until the node stops
	}
	return s
}

// startSettled starts all nodes, and returns the active.
func (s *agentSite) startSettled() (active string) {
	s.start()
	active = s.waitElected(0)
	s.waitSettled(active)
	return active
}

// testAgent is a running agent. mu guards its folder and its log.
type testAgent struct {
	*agent.Agent
	t           *testing.T
	socket, tcp *socket
	machine     *memnet.Endpoint
	stop        func()

	mu     sync.Mutex
	folder userfolder.Folder
	log    bytes.Buffer
	dials  int
}

func (s *agentSite) startAgent(password string, nodes ...string) *testAgent {
	tcp, err := listenTCP()
	requireNoError(s.t, err)
	a := &testAgent{t: s.t, socket: listenUnix(s.t), tcp: tcp}
	a.setFolder(password, nodes...)
	machine := s.clients.Attach(newMemAddr("tcp").Name)
	a.machine = machine
	a.Agent, err = agent.New(agent.Options{
		Socket: a.socket.Listener, TCP: tcp.Listener, Logger: slog.New(slog.NewTextHandler(a, nil)),
		Read: func() (userfolder.Folder, error) {
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.folder, nil
		},
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			a.mu.Lock()
			a.dials++
			a.mu.Unlock()
			return machine.Dial(ctx, addr)
		},
	})
	requireNoError(s.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	a.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil || s.t.Failed() {
			s.t.Errorf("the agent has returned %v, and logged:\n%s", err, a.log.String())
		}
		time.Sleep(time.Second) // for its timers
	})
	s.t.Cleanup(a.stop)
	return a
}

func (a *testAgent) setFolder(password string, nodes ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.folder = userfolder.Folder{User: "app", Password: password}
	for _, name := range nodes {
		a.folder.Nodes = append(a.folder.Nodes, name+":6379")
	}
}

func (a *testAgent) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.log.Write(line)
}

// counts returns how many lines of the log contain text, and the number of dials.
func (a *testAgent) counts(text string) (lines, dials int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Count(a.log.String(), text), a.dials
}

func (a *testAgent) client(to *socket) *client {
	conn, err := to.dial(a.t.Context(), func(int) time.Duration { return 0 })
	requireNoError(a.t, err)
	a.t.Cleanup(func() { _ = conn.Close() })
	return &client{a.t, conn, bufio.NewReader(conn)}
}

func (a *testAgent) get(path string) (status int, body string) {
	w := httptest.NewRecorder()
	a.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

// agentFaults begin a fault of a node, and return the function that ends it.
var agentFaults = map[string]func(s *agentSite, node, active string) (end func()){
	"silent": func(s *agentSite, node, _ string) func() {
		s.ports[node].Silence(true)
		s.peers.isolate(node, s.others(node)...)
		return func() { s.ports[node].Silence(false); s.peers.heal() }
	},
	"cut from its peers": func(s *agentSite, node, _ string) func() {
		s.peers.isolate(node, s.others(node)...)
		return s.peers.heal
	},
	"connection reset": func(s *agentSite, node, _ string) func() {
		s.ports[node].Close()
		s.started(s.nodes[node])
		return func() {}
	},
	"stopped": func(s *agentSite, node, _ string) func() {
		s.stop(node)
		return func() { s.start(node) }
	},
	"switchover": func(s *agentSite, _, active string) func() {
		req := admin.SwitchoverRequest{To: s.others(active)[0]}
		_, err := admin.Switchover.Run(s.t.Context(), s.nodes[active].api(), req, ignore)
		requireNoError(s.t, err)
		return func() {}
	},
}

// R21, R25, R39: whichever node fails, each write through an agent runs once and has its true
// reply. A subscriber on another agent gets the message of each write once, or is disconnected.
func TestAgentHidesFaults(t *testing.T) {
	for name, fault := range agentFaults {
		for run := range testenv.Size(2, 10) {
			bubble.Run(t, fmt.Sprint(name, run), func(t *testing.T) {
				s := newAgentSite(t)
				active := s.startSettled()
				victim := []string{active, s.others(active)[0]}[run%4/3]
				one, other := s.startAgent("pw", "a", "b", "c"), s.startAgent("pw", "a", "b", "c")
				caller, worker, subscriber, bystander := one.client(one.socket), other.client(other.socket), other.client(other.socket), one.client(one.socket)
				subscriber.match("SUBSCRIBE done", "subscribe")
				bystander.match("SUBSCRIBE control", "subscribe")

				const jobs = 100
				var slowest time.Duration
				var running sync.WaitGroup
				running.Go(func() {
					for i := 1; i <= jobs; i++ {
						began := time.Now()
						caller.match(`EVAL "local n = redis.call('incr', 'n') redis.call('rpush', 'jobs', n) `+
							`redis.call('publish', 'done', 'job' .. n) return n" 0`, fmt.Sprintf(`\b%d$`, i))
						slowest = max(slowest, time.Since(began))
					}
				})
				running.Go(func() {
					for i := 1; i <= jobs; i++ {
						worker.match("BLPOP jobs 0", fmt.Sprintf(`jobs\W+%d\b`, i))
					}
				})
				time.Sleep(20*time.Millisecond + time.Duration(rand.New(rand.NewPCG(seed.Seed(t), uint64(run))).IntN(5000))*time.Microsecond)
				end := fault(s, victim, active)
				running.Wait()
				end()

				n, closed := subscriber.countLines("job")
				mayClose := victim == active && name != "switchover" && name != "connection reset"
				if n > jobs || (n < jobs && !closed) || (closed && !mayClose) {
					t.Errorf("the subscriber has %d of %d messages; closed: %t", n, jobs, closed)
				}
				caller.ask("PUBLISH control still", ":1")
				requireNoError(t, bystander.skipTo("still", time.Second))
				if slowest > 1500*time.Millisecond {
					t.Errorf("a write took %s", slowest)
				}
			})
		}
	}
}

func TestAgentStartsBeforeItsCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		a := s.startAgent("pw", "a", "b", "c")
		c := a.client(a.socket)
		c.ask("PING", "+PONG")
		c.match("GET k", "MASTERDOWN The agent reaches no active, so nothing was done: a:6379: .*refused")
		if status, body := a.get("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "refused") {
			t.Errorf("/readyz: %d %s", status, body)
		}
		if lines, _ := a.counts("no connection"); lines != 3 {
			t.Errorf("%d lines for three nodes", lines)
		}
		subscriber := a.client(a.socket)
		subscriber.match("SUBSCRIBE news", "subscribe")
		s.startSettled()
		c.ask("GET k", "$-1")
		time.Sleep(time.Second)
		c.send("PUBLISH news hello")
		if n, closed := subscriber.countLines("hello"); n != 1 && !closed {
			t.Error("a subscriber is connected, but gets no message")
		}
		_, metrics := a.get("/metrics")
		if status, _ := a.get("/readyz"); status != http.StatusOK || !strings.Contains(metrics, "\nrepld_agent_ready 1\n") {
			t.Errorf("/readyz: %d, with the metrics %s", status, metrics)
		}
	})
}

// R39: an agent whose folder has only the active learns of the others before it needs them.
func TestAgentLearnsOfMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		a := s.startAgent("pw", active)
		c := a.client(a.socket)
		c.ask("INCR n", ":1")
		time.Sleep(time.Second)
		defer agentFaults["silent"](s, active, active)()
		c.ask("INCR n", ":2")
		if lines, _ := a.counts("active changed"); lines != 2 {
			t.Errorf("%d lines for two actives", lines)
		}
	})
}

// A standby names the active that the folder lacks.
func TestAgentFindsUnlistedActive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		a := s.startAgent("pw", s.others(s.startSettled())[0])
		a.client(a.socket).ask("INCR n", ":1")
	})
}

// R39: the long pause after a rejection, as by a node before its upgrade, does not delay a
// failover.
func TestAgentRetriesRejectingNodeAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		next := s.nodes[s.others(active)[0]].server
		next.SetACL(appUser(t, "other"))
		a := s.startAgent("pw", "a", "b", "c")
		time.Sleep(35 * time.Second)
		next.SetACL(appUser(t, "pw"))
		agentFaults["switchover"](s, active, active)
		began := time.Now()
		a.client(a.socket).ask("INCR n", ":1")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the write took %s", took)
		}
	})
}

func TestAgentFollowsPasswords(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		s.startSettled()
		setPasswords := func(passwords ...string) {
			for _, m := range s.nodes {
				m.server.SetACL(appUser(t, passwords...))
			}
		}
		a := s.startAgent("typo", "a", "b", "c")
		time.Sleep(2 * time.Minute)
		if lines, dials := a.counts("rejects this agent"); lines != 1 || dials > 3*10 {
			t.Errorf("%d errors and %d logins in two minutes", lines, dials)
		}
		a.setFolder("pw", "a", "b", "c")
		a.Reload()
		local, old := a.client(a.socket), a.client(a.tcp)
		local.ask("INCR n", ":1")
		old.match("GET n", "NOAUTH")
		old.ask("AUTH pw", "+OK")

		// The folder changes before the cluster does, and the application only when it restarts.
		a.setFolder("next", "a", "b", "c")
		time.Sleep(15 * time.Second)
		old.ask("INCR n", ":2")
		setPasswords("pw", "next")
		time.Sleep(time.Minute)
		old.ask("INCR n", ":3")
		inUse := 0
		for _, m := range s.nodes {
			inUse += m.server.CountLogins([]string{"app"})["app"][fmt.Sprintf("%x", sha256.Sum256([]byte("pw")))]
		}
		if inUse == 0 {
			t.Error("no node sees that the former password is in use")
		}
		setPasswords("next")
		local.ask("INCR n", ":4")
		time.Sleep(15 * time.Second)
		if _, closed := old.countLines(""); !closed {
			t.Error("a revoked password is still logged in")
		}
		for password, want := range map[string]string{"typo": "WRONGPASS", "pw": "WRONGPASS", "app next": "OK"} {
			a.client(a.tcp).match("AUTH "+password, want)
		}

		// The password of app is still valid, but must not give the rights of another user (R43).
		a.mu.Lock()
		a.folder.User, a.folder.Password = "other", "own"
		a.mu.Unlock()
		a.Reload()
		time.Sleep(time.Second)
		for password, want := range map[string]string{"next": "WRONGPASS", "app next": "WRONGPASS", "other own": "OK"} {
			a.client(a.tcp).match("AUTH "+password, want)
		}
	})
}

func TestAgentFinishesRequestsWhenItStops(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		a := s.startAgent("pw", "a", "b", "c")
		writer, worker := a.client(a.socket), a.client(a.socket)
		worker.send("BLPOP jobs 0")
		time.Sleep(time.Second)
		writer.ask("INCR n", ":1") // now it has a link of its own, so the next one is sent at once
		writer.send("INCR n")
		time.Sleep(300 * time.Microsecond)
		a.stop()
		if got := writer.reply() + " " + worker.reply(); !strings.HasSuffix(got, "2 "+closed) {
			t.Errorf("the clients got %s", got)
		}
		direct := s.nodes[active].client(t)
		direct.ask("RPUSH jobs a", ":1")
		direct.ask("LLEN jobs", ":1")
	})
}

func TestStoppingAgentSaysWhyItRefuses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		active := s.startSettled()
		a := s.startAgent("pw", "a", "b", "c")
		c := a.client(a.socket)
		c.ask("INCR n", ":1")
		// The agent answers CLIENT GETNAME itself, so the last command needs another request.
		c.send("INCR n\r\nCLIENT GETNAME\r\nINCR n")
		time.Sleep(300 * time.Microsecond)
		a.stop()
		got := c.reply() + " " + c.reply() + " " + c.reply()
		if !strings.HasPrefix(got, ":2 $-1 -MASTERDOWN The agent is stopping, so nothing was done") {
			t.Errorf("the client got %s", got)
		}
		s.nodes[active].client(t).ask("INCR n", ":3")
	})
}

// With the nodes of two clusters in its folder, an agent could write to another after each start.
func TestAgentRefusesTwoClusters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newAgentSite(t)
		s.startSettled()
		other := newCluster(t, 0, func(_ string, o *Options) { o.Cluster, o.Client.ACL = "other", appUser(t, "pw") }, "x")
		other.started = s.started
		other.start()
		a := s.startAgent("pw", "a", "b", "c")
		a.client(a.socket).ask("SET k v", "+OK")
		a.setFolder("pw", "x")
		time.Sleep(3 * time.Second)
		a.client(a.socket).match("SET k v", "MASTERDOWN .* restart it, with the nodes of one group")
		a.stop()
		a = s.startAgent("pw", "a", "b", "c")
		a.client(a.socket).ask("SET k v", "+OK")
	})
}
