//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"repld/client"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// goClientLag is how much later than the cluster the Go client may resume.
const goClientLag = 1500 * time.Millisecond

// TestGoClientFollowsSilentMachines checks that package client resumes soon after the cluster,
// whatever its deadlines, and repeats no write (R13, R39). It logs the outages and errors.
//
// Faults: P1, W1, K6
func TestGoClientFollowsSilentMachines(t *testing.T) {
	c := cluster.Initialized(t, harness.Spec{Network: harness.Namespaces})
	short := []machineFault{{"power-off", "active"}, {"power-off", "standby"}}
	full := append([]machineFault{{"kill", "active"}, {"cut", "active"}}, short...)
	for _, fault := range testenv.Size(short, full) {
		t.Run(fault.kind+" of the "+fault.role, func(t *testing.T) { followFault(t, c, fault) })
		c.WaitHealthy()
	}
}

type machineFault struct{ kind, role string }

// inject returns the function that ends the fault.
func (f machineFault) inject(t *testing.T, c *cluster.Cluster, n *cluster.Node) (repair func()) {
	switch f.kind {
	case "power-off":
		n.PowerOff()
		return n.PowerOn
	case "kill":
		n.Kill()
		return n.Start
	}
	for _, peer := range c.Others(n.Name) { // clients still reach the node
		cluster.Must(t, errors.Join(n.Machine.Block(peer.Machine), peer.Machine.Block(n.Machine)))
	}
	return func() {
		for _, peer := range c.Others(n.Name) {
			cluster.Must(t, errors.Join(n.Machine.Unblock(peer.Machine), peer.Machine.Unblock(n.Machine)))
		}
	}
}

func followFault(t *testing.T, c *cluster.Cluster, fault machineFault) {
	active, _ := c.WaitActive(0, time.Minute)
	standbys := c.Others(active.Name)
	victim, survivor := active, standbys[0]
	if fault.role == "standby" {
		victim, survivor = standbys[0], active
	}

	// The survivor's own socket shows when the cluster resumes.
	local := c.Connect(survivor.OverSocket(c.User("app")))
	reference := startCaller(t, "the cluster", func() error {
		return local.Incr(context.Background(), "reference").Err()
	})
	callers := startGoCallers(t, c, "running")
	for _, x := range callers {
		x.resumption(t, time.Now())
	}

	repair := fault.inject(t, c, victim)
	defer repair()
	injected := time.Now()
	callers = append(callers, startGoCallers(t, c, "new")...)
	resumed := reference.resumption(t, injected)
	for _, x := range callers {
		if lag := x.resumption(t, injected).Sub(resumed); lag > goClientLag {
			t.Errorf("%s resumed %s after the cluster", x.name, lag)
		}
	}

	reference.stop()
	t.Logf("the cluster: longest pause %s", reference.pause.Take())
	for _, x := range callers {
		x.stop()
		lag := x.resumption(t, injected).Sub(resumed).Round(time.Millisecond)
		t.Logf("%s: longest pause %s, %s after the cluster, %d ErrUnknown, %d ErrNoActive",
			x.name, x.pause.Take(), lag, x.unknown, x.noActive)
		x.checkCount(t)
	}
}

// caller repeats one call until it is stopped.
type caller struct {
	name  string
	stop  func()
	pause cluster.PauseMeter

	mu        sync.Mutex
	successes []callTimes
}

type callTimes struct{ began, ended time.Time }

func startCaller(t *testing.T, name string, call func() error) *caller {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	x := &caller{name: name, stop: func() { cancel(); running.Wait() }}
	t.Cleanup(x.stop)
	running.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			began := time.Now()
			if call() == nil {
				x.pause.Success()
				x.mu.Lock()
				x.successes = append(x.successes, callTimes{began, time.Now()})
				x.mu.Unlock()
			}
		}
	})
	return x
}

// resumption waits for the first success of a call that began after since, and returns its end.
func (x *caller) resumption(t *testing.T, since time.Time) (at time.Time) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		x.mu.Lock()
		defer x.mu.Unlock()
		for _, call := range x.successes {
			if call.began.After(since) {
				at = call.ended
				return nil
			}
		}
		return fmt.Errorf("%s has not resumed", x.name)
	})
	return at
}

// goCaller increments a key through a Go client of its own. Read its fields after stop.
type goCaller struct {
	*caller
	client   *client.Client
	deadline time.Duration // 0: none
	key      string
	once     bool // it uses Do, and repeats the id until it gets a result

	done, unknown, noActive int
	unexpected              error
}

func startGoCallers(t *testing.T, c *cluster.Cluster, age string) (callers []*goCaller) {
	o, err := client.FromFolder(c.InitPath("users", "app"))
	cluster.Must(t, err)
	o.Dial = c.Dial
	for _, method := range []string{"Do", "Write"} {
		for _, deadline := range []time.Duration{200 * time.Millisecond, time.Second, 0} {
			x := &goCaller{deadline: deadline, key: client.NewID(), once: method == "Do"}
			x.client, err = client.New(o)
			cluster.Must(t, err)
			t.Cleanup(func() { _ = x.client.Close() })
			x.caller = startCaller(t, fmt.Sprintf("%s client, %s, deadline %s", age, method, deadline), x.increment)
			callers = append(callers, x)
		}
	}
	return callers
}

func (x *goCaller) increment() (err error) {
	ctx := context.Background()
	if x.deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, x.deadline)
		defer cancel()
	}
	var count any
	if x.once {
		count, err = x.client.Do(ctx, fmt.Sprint(x.key, "/", x.done), "INCR", x.key)
	} else {
		count, err = x.client.Write(ctx, "INCR", x.key)
	}
	switch {
	case err == nil:
		x.done++
		if x.once && count != int64(x.done) {
			x.unexpected = fmt.Errorf("increment %d returned %v", x.done, count)
		}
	case x.once && x.deadline == 0:
		x.unexpected = err
	case errors.Is(err, client.ErrUnknown):
		x.unknown++
	case errors.Is(err, client.ErrNoActive):
		x.noActive++
	default:
		x.unexpected = err
	}
	return err
}

// checkCount compares the key with the results of the calls.
func (x *goCaller) checkCount(t *testing.T) {
	t.Helper()
	uncertain := x.unknown
	x.deadline = 0
	if x.once {
		cluster.Must(t, x.increment()) // settles the last id
		uncertain = 0
	}
	reply, err := x.client.Read(t.Context(), "GET", x.key)
	cluster.Must(t, errors.Join(err, x.unexpected))
	count, err := strconv.Atoi(fmt.Sprint(reply))
	if err != nil || count < x.done || count > x.done+uncertain {
		t.Errorf("%s: the key is %v after %d successes and %d unknown outcomes", x.name, reply, x.done, uncertain)
	}
}
