package node

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/settings"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// These tests show what clients see of a reshard. The key b is in slot 3300, and a in slot 15495.

func (p *reshardPair) cutOver() {
	p.t.Helper()
	p.mustControl(protocol.ControlRequest{Do: protocol.DoCutOver})
}

// at connects to the active of a group.
func (p *reshardPair) at(group *cluster) *userClient { return p.dial(group.active().o.Name) }

// standby returns a running node of c other than the active.
func (c *cluster) standby() *testNode { return c.nodes[c.others(c.active().o.Name)[0]] }

// redirectTo returns the reply that sends a client to the active of a group.
func redirectTo(slot int, group *cluster) string {
	return fmt.Sprintf("-MOVED %d %s", slot, clientAddr(group.active().o.Name))
}

// stall is a ReshardStep that stops every node at one step until it is ended.
type stall struct {
	step           string
	reached, ended context.Context
	reach, end     context.CancelFunc
}

func stallAt(t *testing.T, step string) *stall {
	s := &stall{step: step}
	s.reached, s.reach = context.WithCancel(context.Background())
	s.ended, s.end = context.WithCancel(t.Context())
	return s
}

func (s *stall) tune(_ string, o *Options) {
	o.ReshardStep = func(name string) {
		if name == s.step {
			s.reach()
			<-s.ended.Done()
		}
	}
}

// cutOverUntil begins a cut-over, and returns once a node has reached the step of s.
func (p *reshardPair) cutOverUntil(s *stall) (result <-chan error) {
	p.t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := p.control(protocol.ControlRequest{Do: protocol.DoCutOver})
		done <- err
	}()
	mustReceive(p.t, s.reached.Done(), s.step)
	return done
}

// afterSeal is the step at which a source has committed its seal and not yet reported it.
const afterSeal = "source/seal/after"

// Commands that arrive during the pause wait, and are then sent to the new cluster.
func TestReshardHoldsAndRedirects(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testReshardHoldsAndRedirects)
}
func testReshardHoldsAndRedirects(t *testing.T) {
	seal := stallAt(t, afterSeal)
	p := startReshard(t, 1, 2, seal.tune)
	old := p.old[0]
	writer, reader, local := p.at(old), p.at(old), old.standby().connect()
	writer.expect("INCR a", ":1")
	worker, localWorker := p.at(old), old.standby().connect()
	worker.send("BLPOP b 0")
	localWorker.send("BLPOP b 0")
	subscriber, localSubscriber := p.at(old), old.standby().connect()
	subscriber.expect("SUBSCRIBE b", "subscribe")
	localSubscriber.expect("SUBSCRIBE b", "subscribe")
	p.copy()
	p.at(p.new[0]).expect("GET b", "-TRYAGAIN this cluster is not open")

	result := p.cutOverUntil(seal)
	worker.expectNext(closed)
	early := p.at(p.new[1])
	writer.send("INCR a")
	reader.send("GET a")
	local.send("INCR a")
	early.send("INCR a")
	time.Sleep(500 * time.Millisecond)
	seal.end()
	requireNoError(t, mustReceive(t, result, "the cut-over"))

	for _, c := range []*userClient{writer, reader, local} {
		c.expectNext(redirectTo(15495, p.new[1]))
	}
	early.expectNext(":2")
	localWorker.expectNext(redirectTo(3300, p.new[0]))
	subscriber.expectNext(closed)
	localSubscriber.expectNext(closed)
	producer := p.at(p.new[0])
	producer.expect("RPUSH b job", ":1")
	producer.expect("LPOP b", "job")

	for _, name := range old.names {
		p.dial(name).expect("CLUSTER SLOTS", ":0 :8191 "+p.new[0].active().o.Name+" :6379")
	}
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire})
	writer.expect("GET a", "-ERR this cluster has moved to the cluster new at new1")
	writer.expect("CLUSTER SLOTS", "-ERR this cluster has moved")
}

// An attempt that is aborted only delays commands, on every kind of connection.
func TestAbortedCutOverReleasesClients(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testAbortedCutOverReleasesClients)
}
func testAbortedCutOverReleasesClients(t *testing.T) {
	seal := stallAt(t, afterSeal)
	p := startReshard(t, 0, 1, seal.tune)
	old := p.old[0]
	direct, local, worker, subscriber := p.at(old), old.standby().connect(), old.standby().connect(), p.at(old)
	subscriber.expect("SUBSCRIBE news", "subscribe")
	worker.send("BLPOP jobs 0")
	p.copy()

	result := p.cutOverUntil(seal)
	direct.send("INCR a")
	local.send("INCR b")
	time.Sleep(reshardWait - 500*time.Millisecond) // longer than an attempt may take
	seal.end()
	if err := mustReceive(t, result, "the cut-over"); !strings.Contains(fmt.Sprint(err), "aborted") {
		t.Fatal(err)
	}
	direct.expectNext(":1")
	local.expectNext(":1")
	direct.expect("RPUSH jobs job", ":1")
	worker.expectNext("jobs job")
	time.Sleep(reshardWait)
	direct.expect("PUBLISH news m", ":1")
	subscriber.expectNext("message news m")

	p.cutOver()
	for _, c := range []*userClient{direct, local} {
		c.expect("GET a", "-ERR this cluster has moved to the cluster new at new1")
	}
	p.at(p.new[0]).expect("GET b", "1")
}

// R25: a sealed group that hears nothing more does not keep its listeners waiting.
func TestSealedGroupDismissesListeners(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSealedGroupDismissesListeners)
}
func testSealedGroupDismissesListeners(t *testing.T) {
	seal := stallAt(t, afterSeal)
	p := startReshard(t, 0, 0, seal.tune)
	old := p.old[0]
	subscriber, localSubscriber, follower := p.at(old), old.standby().connect(), p.at(old)
	subscriber.expect("SUBSCRIBE news", "subscribe")
	localSubscriber.expect("SUBSCRIBE news", "subscribe")
	p.copy()
	result := p.cutOverUntil(seal)
	for _, name := range old.names {
		p.lan.isolate(name, p.new[0].names...)
	}
	seal.end()
	follower.expect("XREAD BLOCK 0 STREAMS repld:log $", "-TRYAGAIN this group is sealed")
	subscriber.expectNext(closed)
	localSubscriber.expectNext(closed)
	old.standby().connect().expect("INCR a", "-TRYAGAIN this group is sealed")
	p.at(old).expect("PSYNC ? -1", "-NOMASTERLINK this group is sealed")
	p.lan.heal()
	_ = mustReceive(t, result, "the cut-over") // either outcome is right
}

var feedID = regexp.MustCompile(`\d+-\d+[-\d]*`)

// followFeed reads the feed after an ID until it fails, and returns the entries and the error.
func (c *userClient) followFeed(after string) (entries, failure string) {
	for {
		reply := c.do("XREAD COUNT 1 BLOCK 0 STREAMS repld:log " + after)
		if !strings.HasPrefix(reply, "repld:log ") {
			return entries, reply
		}
		entries, after = entries+reply+"\n", strings.Fields(reply)[1]
	}
}

// A feed reader gets every change of the old cluster, and then misses none of the new one.
func TestFeedContinuesAfterReshard(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testFeedContinuesAfterReshard)
}
func testFeedContinuesAfterReshard(t *testing.T) {
	const lagged, delay = "old1c", 10 * time.Second
	p := startReshard(t, 1, 1, func(name string, o *Options) {
		if name == lagged {
			o.Mode, o.ApplyDelay = settings.ModeLagged, delay
		}
	})
	writer := p.at(p.old[0])
	start := writer.do("REPLD.POSITION")
	p.copy()
	p.at(p.new[0]).expect("XREAD STREAMS repld:log 0", "-TRYAGAIN this cluster is not open")
	writer.expect("SET last 1", "+OK")
	waiting := p.dial(p.old[0].standby().o.Name)
	ended := make(chan string, 1)
	go func() {
		_, failure := waiting.followFeed("$")
		ended <- failure
	}()
	p.cutOver()
	p.at(p.new[0]).expect("SET first 1", "+OK")

	const end = "-ERR this feed has ended"
	failure := mustReceive(t, ended, "the end of the feed")
	if !strings.HasPrefix(failure, end) {
		t.Fatal(failure)
	}
	_, after, _ := strings.Cut(failure, " after ")
	if got := p.at(p.new[0]).do("XREAD STREAMS repld:log " + feedID.FindString(after)); !strings.Contains(got, "first") || strings.Contains(got, "last") {
		t.Errorf("after %q, the new cluster delivers %q", failure, got)
	}
	lsn, rest, _ := strings.Cut(feedID.FindString(after), "-")
	p.at(p.new[0]).expect("XREAD STREAMS repld:log "+lsn+"000-"+rest, "-ERR this id is not from this group")
	for _, name := range p.old[0].names {
		if entries, failure := p.dial(name).followFeed(start); !strings.Contains(entries, "last") || !strings.HasPrefix(failure, end) {
			t.Errorf("%s delivers %q, and then %q", name, entries, failure)
		}
	}
}

// The gate of a lagged standby is out of date, so it leaves the decision to the active.
func TestLaggedStandbyOfNewCluster(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testLaggedStandbyOfNewCluster)
}
func testLaggedStandbyOfNewCluster(t *testing.T) {
	const lagged, delay = "new1c", 5 * time.Second
	p := startReshard(t, 1, 1, func(name string, o *Options) {
		if name == lagged {
			o.Mode, o.ApplyDelay = settings.ModeLagged, delay
		}
	})
	p.at(p.old[0]).expect("SET a 1", "+OK")
	p.copy()
	time.Sleep(delay + 2*time.Second)
	p.cutOver()
	if p.node(lagged).reshard.Gate() == nil {
		t.Fatal("the lagged standby is not behind a gate")
	}
	p.node(lagged).connect().expect("INCR a", ":2")
	p.dial(lagged).expect("GET a", redirectTo(15495, p.new[0]))
}

// What has no key works in the new cluster without a restart, also after another reshard.
func TestReshardCarriesWhatHasNoKey(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testReshardCarriesWhatHasNoKey)
}
func testReshardCarriesWhatHasNoKey(t *testing.T) {
	p := startReshard(t, 1, 2, withUsers)
	c := p.at(p.old[0])
	c.expect("REPLD.ONCE id 600000 INCR a", ":1")
	script := c.do(`SCRIPT LOAD "return 7"`)
	c.expect(`FUNCTION LOAD "#!lua name=lib\nredis.register_function('f', function() return 8 end)"`, "lib")
	c.expect("ACL SETUSER removed on >p "+allRights, "+OK")
	p.copy()
	early := p.new[1].standby().connect()
	early.send("AUTH removed p")
	c.expect("ACL DELUSER removed", ":1")
	c.expect("ACL SETUSER app on >p ~a +@all", "+OK")
	c.expect("CONFIG SET notify-keyspace-events Kg", "+OK")

	check := func(group *cluster) {
		t.Helper()
		for _, m := range group.nodes {
			m.connect().expect("AUTH removed p", "-WRONGPASS")
			app := m.login("app", "p")
			app.expect("REPLD.ONCE id 600000 INCR a", "-ERR this id belongs to another user")
			app.expect("EVALSHA "+script+" 1 a", ":7")
			app.expect("FCALL f 1 a", ":8")
			app.expect("GET {a}other", "-NOPERM")
		}
		subscriber, c := p.at(group), p.at(group)
		c.expect("REPLD.ONCE id 600000 INCR a", ":1")
		subscriber.expect("SUBSCRIBE __keyspace@0__:a", "subscribe")
		c.expect("EXPIRE a 1000", ":1")
		subscriber.expectNext("message __keyspace@0__:a expire")
		c.expect("GET a", "1")
	}
	p.cutOver()
	early.expectNext("-WRONGPASS")
	check(p.new[1])

	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire})
	p = p.next(1)
	p.copy()
	p.cutOver()
	p.at(p.old[1]).expect("GET a", redirectTo(15495, p.new[0]))
	check(p.new[0])
}
