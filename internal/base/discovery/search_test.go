package discovery

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// peer is the state of a simulated node or Sentinel.
type peer struct {
	Answer
	delay time.Duration // of each answer
	err   error
}

const never = time.Hour

func active(epoch int64) peer     { return peer{Answer: Answer{Epoch: epoch, Active: true}} }
func standby(epoch int64) peer    { return peer{Answer: Answer{Epoch: epoch}} }
func forwarding(epoch int64) peer { return peer{Answer: Answer{Epoch: epoch, Forwards: true}} }
func naming(addr string) peer     { return peer{Answer: Answer{ActiveAddr: addr}} }

var (
	poweredOff = peer{delay: never}
	killed     = peer{err: errors.New("connection refused")}
	rejecting  = peer{err: &RejectedError{Err: errors.New("wrong password")}}
)

// world is a search, and its peers by address.
type world struct {
	*Search
	t *testing.T

	mu    sync.Mutex
	peers map[string]peer
	cost  cost
}

type cost struct{ dials, questions, open int }

// simulate runs test in simulated time. nodes and sentinels are lists of addresses.
func simulate(t *testing.T, nodes, sentinels string, peers map[string]peer, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, peers: peers}
		w.Search = New(Options{
			Nodes: strings.Fields(nodes), Sentinels: strings.Fields(sentinels),
			DialNode: w.dial, DialSentinel: w.dial, Timeout: time.Second,
		})
		defer func() {
			w.Close()
			if open := w.spent().open; open != 0 {
				t.Errorf("%d connections are open after Close", open)
			}
		}()
		test(w)
	})
}

func (w *world) set(addr string, p peer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.peers[addr] = p
}

func (w *world) spent() cost {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cost
}

func (w *world) dial(_ context.Context, addr string) (Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cost.dials++
	w.cost.open++
	return &fakeConn{w, addr}, nil
}

type fakeConn struct {
	w    *world
	addr string
}

func (c *fakeConn) Ask(ctx context.Context) (Answer, error) {
	c.w.mu.Lock()
	c.w.cost.questions++
	p := c.w.peers[c.addr]
	c.w.mu.Unlock()
	select {
	case <-time.After(time.Millisecond + p.delay):
		return p.Answer, p.err
	case <-ctx.Done():
		return Answer{}, context.Cause(ctx)
	}
}

func (c *fakeConn) Close() {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.cost.open--
}

func (w *world) findWithin(limit time.Duration) (*Target, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), limit)
	defer cancel()
	return w.Find(ctx)
}

// expect returns the target, which must be at addr.
func (w *world) expect(addr string, within time.Duration) *Target {
	w.t.Helper()
	target, err := w.findWithin(within)
	if err != nil || target.Addr != addr {
		w.t.Fatalf("found %+v, want %s: %v", target, addr, err)
	}
	return target
}

func endsWithin(ctx context.Context, limit time.Duration) bool {
	select {
	case <-ctx.Done():
		return true
	case <-time.After(limit):
		return false
	}
}

// R39
func TestSilentPeersDelayOnlyBriefly(t *testing.T) {
	peers := map[string]peer{"a": poweredOff, "b": active(2), "s1": poweredOff, "s2": naming("b")}
	simulate(t, "a", "s1 s2", peers, func(w *world) { w.expect("b", 110*time.Millisecond) })
	peers = map[string]peer{"a": standby(2), "b": active(2), "s": naming("b")}
	simulate(t, "a b", "s", peers, func(w *world) { w.expect("b", 2*time.Millisecond) })
}

// R39
func TestSearchOutlivesItsCaller(t *testing.T) {
	simulate(t, "a b", "", map[string]peer{"a": poweredOff, "b": standby(1)}, func(w *world) {
		_, err := w.findWithin(10 * time.Millisecond)
		if err == nil || err.Error() != "a has not answered yet\nb is not the active of epoch 1" {
			w.t.Errorf("without an active: %v", err)
		}
		time.Sleep(3 * time.Second)
		w.set("b", active(2))
		time.Sleep(time.Minute)
		w.expect("b", 0)
	})
}

// R15: even a standby's epoch shows that an active is stale.
func TestFastStaleActiveIsNotChosen(t *testing.T) {
	slow := standby(2)
	slow.delay = 90 * time.Millisecond
	simulate(t, "a b", "s", map[string]peer{"a": active(1), "b": slow, "s": naming("a")}, func(w *world) {
		if target, err := w.findWithin(time.Minute); err == nil {
			w.t.Errorf("chose %s", target.Addr)
		}
	})
}

// R39: wherever the replacement falls between two questions.
func TestReplacedActiveIsGivenUp(t *testing.T) {
	for name, former := range map[string]peer{"silent": poweredOff, "cut off": active(1), "demoted": standby(1)} {
		for after := time.Duration(0); after < 2*time.Second; after += 70 * time.Millisecond {
			simulate(t, "a b", "", map[string]peer{"a": active(1), "b": standby(1)}, func(w *world) {
				target := w.expect("a", time.Second)
				defer watch(w.Search, target)()
				usable := w.Reached(target, "")
				w.set("a", former)
				time.Sleep(after)
				w.set("b", active(2))
				if !endsWithin(usable, 700*time.Millisecond) {
					w.t.Fatalf("%s, replaced after %s: not given up", name, after)
				}
				w.expect("b", 0)
			})
		}
	}
}

// In a switchover, a former active that forwards takes its requests to the next.
func TestFormerActiveThatForwardsKeepsItsRequests(t *testing.T) {
	simulate(t, "a b", "", map[string]peer{"a": active(1), "b": standby(1)}, func(w *world) {
		target := w.expect("a", time.Second)
		defer watch(w.Search, target)()
		usable := w.Reached(target, "")
		slow := forwarding(2)
		slow.delay = 300 * time.Millisecond
		w.set("a", slow)
		w.set("b", active(2))
		if endsWithin(usable, time.Minute) {
			w.t.Error(context.Cause(usable))
		}
		w.expect("b", 0)
	})
}

// An active that does not answer may only be paused. New requests use a standby meanwhile.
func TestSilentActiveKeepsItsRequests(t *testing.T) {
	simulate(t, "a b", "", map[string]peer{"a": active(1), "b": forwarding(1)}, func(w *world) {
		target := w.expect("a", time.Second)
		defer watch(w.Search, target)()
		usable := w.Reached(target, "")
		w.set("a", poweredOff)
		if endsWithin(usable, time.Minute) {
			w.t.Error(context.Cause(usable))
		}
		w.expect("b", 0)
		w.set("a", active(1))
		time.Sleep(2 * time.Second)
		w.expect("a", 0)
	})
}

// R39
func TestSilentStandbyIsGivenUpForAnother(t *testing.T) {
	for _, other := range []peer{forwarding(1), standby(1)} {
		simulate(t, "a b", "", map[string]peer{"a": forwarding(1), "b": other}, func(w *world) {
			target := w.expect("a", time.Second)
			defer watch(w.Search, target)()
			usable := w.Reached(target, "")
			w.set("a", poweredOff)
			if got := endsWithin(usable, 1300*time.Millisecond); got != other.Forwards {
				w.t.Errorf("the other forwards: %t, given up: %t", other.Forwards, got)
			}
		})
	}
}

// R39: a firewall may reject packets instead of dropping them. A full node still serves clients.
func TestUnreachableStandbyIsGivenUp(t *testing.T) {
	noRoute := &net.OpError{Op: "dial", Err: errors.New("no route to host")}
	for err, want := range map[error]bool{noRoute: true, errors.New("too many clients"): false} {
		simulate(t, "a b", "", map[string]peer{"a": forwarding(1), "b": forwarding(1)}, func(w *world) {
			target := w.expect("a", time.Second)
			defer watch(w.Search, target)()
			usable := w.Reached(target, "")
			w.set("a", peer{err: err})
			if endsWithin(usable, time.Second) || endsWithin(usable, 300*time.Millisecond) != want {
				w.t.Errorf("%v: given up: %v", err, context.Cause(usable))
			}
		})
	}
}

func TestStandbyBlocksOnlyWhileItReportsHigherEpoch(t *testing.T) {
	for _, repaired := range []peer{standby(1), killed, poweredOff} {
		simulate(t, "a b", "", map[string]peer{"a": active(1), "b": standby(3)}, func(w *world) {
			_, err := w.findWithin(time.Second)
			if err == nil || !strings.Contains(err.Error(), "stop it, or remove its address") {
				w.t.Errorf("while it reports the epoch: %v", err)
			}
			w.set("b", repaired)
			w.expect("a", 1200*time.Millisecond)
		})
	}
}

func TestCost(t *testing.T) {
	simulate(t, "a b", "", map[string]peer{"a": active(1), "b": standby(1)}, func(w *world) {
		for range 1000 {
			done := watch(w.Search, w.expect("a", time.Second))
			time.Sleep(slowRequest / 2)
			done()
		}
		time.Sleep(keepUnused)
		if got := w.spent(); got != (cost{dials: 2, questions: 2}) {
			w.t.Errorf("prompt requests, then none: %+v", got)
		}
		target := w.expect("a", 0)
		done := watch(w.Search, target)
		time.Sleep(10 * time.Second)
		done()
		time.Sleep(time.Hour)
		if got := w.spent(); got != (cost{dials: 4, questions: 2 + 2*40}) || target.Current.Err() != nil {
			w.t.Errorf("a request that blocks for 10 s: %+v, target: %v", got, target.Current.Err())
		}
	})
	peers := map[string]peer{"a": killed, "b": standby(1), "c": poweredOff, "d": rejecting}
	simulate(t, "a b c d", "", peers, func(w *world) {
		_, _ = w.findWithin(time.Minute - linger)
		time.Sleep(time.Hour)
		// Timeouts and pauses end at the same instants, and their order can add a dial or two.
		if got := w.spent(); got.dials > 205 || got.questions > 805 || got.open != 0 {
			w.t.Errorf("a minute without an active: %+v", got)
		}
	})
}

func TestRejectionEndsFindOnlyIfNoNodeAnswers(t *testing.T) {
	simulate(t, "a b", "", map[string]peer{"a": rejecting, "b": standby(1)}, func(w *world) {
		time.AfterFunc(time.Second, func() { w.set("b", active(2)) })
		w.expect("b", 2*time.Second)
	})
	simulate(t, "a b", "s", map[string]peer{"a": rejecting, "b": killed, "s": naming("a")}, func(w *world) {
		began := time.Now()
		if _, err := w.findWithin(time.Minute); !isRejection(err) || time.Since(began) > time.Millisecond {
			w.t.Errorf("after %s: %v", time.Since(began), err)
		}
		w.set("a", poweredOff) // as when the node delays failed logins
		time.Sleep(time.Minute)
		if _, err := w.findWithin(time.Minute); !isRejection(err) {
			w.t.Errorf("the timeout hides the rejection: %v", err)
		}
	})
}

func TestAddressesFromSentinelsAreForgotten(t *testing.T) {
	simulate(t, "", "s", map[string]peer{"a": active(1), "b": active(2), "s": naming("a")}, func(w *world) {
		target := w.expect("a", time.Second)
		w.set("a", killed)
		w.set("s", naming("b"))
		w.Doubt(target)
		time.Sleep(time.Second)
		defer watch(w.Search, w.expect("b", 0))()
		time.Sleep(keepUnused)
		before := w.spent().dials
		time.Sleep(time.Minute)
		if got := w.spent().dials - before; got != 0 {
			w.t.Errorf("%d more dials", got)
		}
	})
}

// watch announces a request to t until done is called.
func watch(s *Search, t *Target) (done func()) {
	w := s.NewWatcher(t)
	w.Begin()
	return w.End
}
