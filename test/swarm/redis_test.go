//go:build e2e

package swarm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestAgainstRedis runs each workload on two nodes and on Redis. Some workloads are interrupted by
// a restart or by a change of the active. The nodes take turns: one has a tiny cache and memtable,
// and the other a large cache.
func TestAgainstRedis(t *testing.T) {
	c := newComparison(t)
	eachSeed(t, testenv.Size[uint64](10, 60), func(seed uint64) {
		w := newWorkload(rand.New(rand.NewPCG(seed, 0)), 0, databaseTemplates)
		length := 400
		if seed%4 == 1 {
			w, length = newLongMemberWorkload(w.Rand, int(seed/4), databaseTemplates), 150
		}
		steps := append([]step{w.begin()}, w.steps(length)...)
		p := plan{pipeline: pick(w.Rand, 7, 25, 60)}
		switch seed % 25 {
		case 1:
			p.interrupt = c.switchover
		case 2:
			p.interrupt = c.crash
		case 3, 4, 8, 9:
			p.interrupt = c.restart
		}
		if err := c.run(steps, p); err != nil {
			t.Errorf("%v\nreplay: %s", err, testenv.Replay(t.Name(), fmt.Sprint("REPLD_SEED=", seed)))
			steps, err = c.shrink(steps, p, err)
			for _, s := range steps {
				t.Log(s)
			}
			t.Fatalf("after these %d steps: %v", len(steps), err)
		}
		if seed%5 == 0 {
			c.active.Verify()
			c.switchover()
		}
	})
}

// A node that becomes the active again must not run scripts that were flushed meanwhile.
func TestScriptFlushAtAnotherActive(t *testing.T) {
	c := newComparison(t)
	both := func(args ...string) string {
		t.Helper()
		got, want := text(c.subject.do(0, args...)), text(c.oracle.do(0, args...))
		if got != want {
			t.Errorf("%q: got %s, want %s", args, got, want)
		}
		return want
	}
	sha := both("SCRIPT", "LOAD", "return 1")
	both("EVAL", "return 1", "0")
	c.switchover()
	both("SCRIPT", "FLUSH")
	c.switchover()
	both("SCRIPT", "EXISTS", sha)
	both("EVALSHA", sha, "0")
	both("EVAL", "return 1", "0") // stores it again
	c.switchover()
	both("EVALSHA", sha, "0")
}

type comparison struct {
	t               *testing.T
	active, standby *cluster.Node
	subject, oracle *server
}

// plan says how steps are run.
type plan struct {
	pipeline  int    // steps that are sent together; contents are compared after them
	interrupt func() // called after the first and the second third; may be nil
}

func newComparison(t *testing.T) *comparison {
	state := map[string]string{"a": "state: {cache: 2MiB, memtable: 64KiB}", "b": "state: {cache: 1GiB}"}
	nodes := cluster.Processes(t, cluster.Spec{
		Nodes:       cluster.Hot("a", "b"),
		K:           1,
		ExtraConfig: func(n *cluster.Node) string { return state[n.Name] },
	})
	c := &comparison{t: t, active: nodes.Node("a"), standby: nodes.Node("b"), oracle: startRedis(t)}
	c.active.MustPromote()
	c.reconnect()
	return c
}

func (c *comparison) reconnect() {
	if c.subject != nil {
		_ = c.subject.client.Close()
	}
	c.standby.WaitCaughtUp(c.active, patience)
	c.subject = connect(c.t, c.active.Socket)
	c.subject.await("DEL", "nothing")
}

func (c *comparison) switchover() {
	c.active.MustSwitchover(c.standby.Name)
	c.active, c.standby = c.standby, c.active
	c.reconnect()
}

// restart leaves all rows in tables, and none in a cache.
func (c *comparison) restart() {
	c.active.Restart()
	c.active.MustPromote()
	c.reconnect()
}

func (c *comparison) crash() {
	c.active.Kill()
	c.active.Start()
	c.active.MustPromote()
	c.reconnect()
}

// run starts from empty servers and returns the first difference.
func (c *comparison) run(steps []step, p plan) error {
	steps = append([]step{{commands: [][]string{{"FLUSHALL"}, {"FUNCTION", "FLUSH"}}}}, steps...)
	batches := slices.Collect(slices.Chunk(steps, p.pipeline))
	for n, batch := range batches {
		got, want := texts(c.subject.run(batch...)), texts(c.oracle.run(batch...))
		for i, s := range batch {
			if got[i] != want[i] {
				return fmt.Errorf("%.300s: got %.300s, want %.300s", s, got[i], want[i])
			}
		}
		if p.interrupt != nil && (n == len(batches)/3 || n == 2*len(batches)/3) {
			p.interrupt()
		}
		if err := diff(c.subject.contents(), c.oracle.contents()); err != nil {
			return err
		}
	}
	return nil
}

// shrink removes ever shorter runs of steps, as long as the rest still fails.
func (c *comparison) shrink(steps []step, p plan, failure error) ([]step, error) {
	if calm := (plan{pipeline: p.pipeline}); c.run(steps, calm) != nil {
		p = calm
	}
	deadline := time.Now().Add(patience)
	for n := len(steps) / 2; n > 0; n /= 2 {
		for end := len(steps); end > 0 && time.Now().Before(deadline); end -= n {
			fewer := slices.Concat(steps[:max(end-n, 0)], steps[end:])
			if err := c.run(fewer, p); err != nil {
				steps, failure = fewer, err
			}
		}
	}
	return steps, failure
}
