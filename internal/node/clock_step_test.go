package node

import (
	"fmt"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R19: a step of the active's clock changes neither expiry, stream IDs, TIME nor frame times.
// Faults: C1
func TestClockStepOfActive(t *testing.T) { bubble.Test(t, testClockStepOfActive) }
func testClockStepOfActive(t *testing.T) {
	c, _ := newAutoCluster(t, nil)
	c.start()
	name := c.waitElected(0)
	c.waitSettled(name)
	g, client := c.nodes[name].group, c.nodes[name].serve(t)()
	ask(t, client, "SET lock first EX 3600")
	for _, skew := range []time.Duration{2 * time.Hour, 0, -2 * time.Hour, 0} {
		g.Voter.Clocks.SetSkew(skew)
		for _, seconds := range []string{
			"redis.call('EXPIRETIME','lock')-redis.call('TTL','lock')",
			"redis.call('XADD','s','*','f','v'):match('%d+')/1000",
			"redis.call('TIME')[1]",
		} {
			if got := ask(t, client, fmt.Sprintf(`EVAL "return math.abs(%s-%d)<5" 0`, seconds, time.Now().Unix())); got != ":1" {
				t.Errorf("skew %v: %s is not the present time: %s", skew, seconds, got)
			}
		}
		if off := time.Until(c.nodes[name].importLoader().Now()); off.Abs() > time.Second {
			t.Errorf("skew %v: an import expires keys by a time that is off by %v", skew, off)
		}
		if written, err := g.Log.TimeOf(g.Log.End().LSN); err != nil || time.Since(written).Abs() > time.Second {
			t.Errorf("skew %v: the last frame is dated %v: %v", skew, written, err)
		}
	}
}

// R19: the standby's disk keeps the deletions pending while all clocks are set back.
func TestClocksSetBackReviveNothing(t *testing.T) {
	for _, step := range []time.Duration{30 * time.Second, 55 * time.Second} {
		bubble.Run(t, step.String(), func(t *testing.T) {
			disks := slowDisks{}
			c := newCluster(t, 1, disks.install, "a", "b")
			c.start()
			c.promote("a")
			a := c.nodes["a"]
			client := a.serve(t)()
			expect := func(command, want string) {
				t.Helper()
				if got := ask(t, client, command); got != want {
					t.Errorf("%s: %s, want %s", command, got, want)
				}
			}
			await := func(command, want string) {
				t.Helper()
				until(t, func() error {
					if got := ask(t, client, command); got != want {
						return fmt.Errorf("%s: %s, want %s", command, got, want)
					}
					return nil
				})
			}
			setClocks := func(skew time.Duration) {
				for _, n := range c.nodes {
					n.group.Voter.Clocks.SetSkew(skew)
				}
				<-time.After(time.Second) // for the heartbeats and the jobs
			}
			timeIsAhead := fmt.Sprintf(`EVAL_RO "return redis.call('TIME')[1]-%d>20 and 1 or 0" 0`,
				time.Now().Unix())
			expect("SET old 1 EX 20", "+OK")
			expect("HSET h old 1 kept 1", ":2")
			expect(`EVAL "return redis.call('HEXPIRE','h',20,'FIELDS',1,'old')[1]" 0`, ":1")
			expect("SET kept 1 EX 7200", "+OK")
			expectGone := func() {
				t.Helper()
				expect("EXISTS old kept", ":1")
				expect("HEXISTS h old", ":0")
			}
			heal := disks.hang(t, "b", logFiles)
			setClocks(step)
			expectGone()
			setClocks(0)
			expectGone()
			if ahead := time.Until(a.group.Voter.Clocks.At(time.Now())); ahead < step/2 {
				t.Errorf("while expiry is paused, the time for clients is %v ahead", ahead)
			}
			time.AfterFunc(100*time.Millisecond, heal) // while the next write waits
			expect(fmt.Sprint("SET lock 1 NX EXAT ", time.Now().Unix()+10), "+OK")
			expect(timeIsAhead, ":0")
			expectGone()
			expect("SET short 1 PX 200", "+OK")
			await("EXISTS short", ":0")
			expect("EXISTS lock", ":1")
		})
	}
}

// R13: downtime neither shortens the lifetime of older results nor extends that of later ones.
func TestResultsExpireAfterDowntime(t *testing.T) { bubble.Test(t, testResultsExpireAfterDowntime) }
func testResultsExpireAfterDowntime(t *testing.T) {
	c := newCluster(t, 0, nil, "a")
	c.start()
	c.promote("a")
	client := c.nodes["a"].inlineClient()
	client.require(":1", "REPLD.ONCE short 1000 INCR short")
	client.require(":1", "REPLD.ONCE old 30000 INCR old")
	c.stop("a")
	<-time.After(24 * time.Hour)
	c.start("a")
	c.promote("a")

	client = c.nodes["a"].inlineClient()
	client.require(":1", "REPLD.ONCE new 1000 INCR new")
	client.require(":1", "REPLD.ONCE kept 60000 INCR kept")
	<-time.After(25 * time.Second)
	client.require(":1", "REPLD.ONCE old 30000 INCR old")
	<-time.After(25 * time.Second)
	client.require(":2", "REPLD.ONCE old 30000 INCR old")
	client.require(":2", "REPLD.ONCE new 1000 INCR new")
	client.require(":1", "REPLD.ONCE kept 60000 INCR kept")
}
