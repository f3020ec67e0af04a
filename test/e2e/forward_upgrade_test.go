//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// A cluster of a release is upgraded node by node while clients write through the sockets of old
// and new standbys. They see no error, and each write is executed once and in order (R21).
func TestUpgradeUnderForwardedWrites(t *testing.T) {
	t.Parallel()
	for _, release := range cluster.Releases[1:] { // the first cannot forward
		t.Run(release, func(t *testing.T) { testUpgradeUnderForwardedWrites(t, release) })
	}
}

func testUpgradeUnderForwardedWrites(t *testing.T, release string) {
	old, current := cluster.Released(t, release), cluster.Binary(t, "repld")
	forwardsRights := release != "c37610b"
	users := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(users, []byte("user shop on >secret ~cart:* +@all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.Processes(t, cluster.Spec{
		Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Forward: true, Token: "{store: raft}",
		Failover: "  startup: 1s\n  backoff: 0s", Client: "  acl_file: " + users + "\n",
	})
	for _, n := range c.Nodes() {
		n.Kill()
	}
	for _, n := range c.Nodes() {
		n.Wipe()
		n.Upgrade(old)
		if err := n.TryStart(); err != nil {
			t.Fatal(err)
		}
	}
	active, _ := c.WaitActive(0, time.Minute)
	first, second, last := c.Others(active.Name)[0], c.Others(active.Name)[1], active
	first.WaitCaughtUp(active, time.Minute)
	second.WaitCaughtUp(active, time.Minute)
	replace := func(n *cluster.Node, bin string) {
		whileCounting(t, c.Others(n.Name), func() {
			n.Stop()
			n.Upgrade(bin)
			n.Start()
			n.WaitCaughtUp(active, time.Minute)
		})
	}
	switchTo := func(n *cluster.Node) {
		whileCounting(t, c.Nodes(), func() { active.MustSwitchover(n.Name) })
		active = n
	}

	replace(first, current)
	if forwardsRights {
		restrictedScriptFails(t, first, "no permissions")
	} else {
		restrictedScriptFails(t, first, "replctl switchover")
	}
	messagesArrive(t, active, first)
	largeValuesArrive(t, first)
	switchTo(first)
	messagesArrive(t, active, second)
	largeValuesArrive(t, second)
	awaitOldStandbyAlarm(t, active, !forwardsRights)
	replace(second, current)
	largeValuesArrive(t, second)
	restrictedScriptFails(t, second, "no permissions")
	switchTo(last) // a step back: the old version takes over a state with saved replies
	switchTo(first)
	if releasedBefore(release, firstWithCurrentState) {
		finalizeIsRefused(t, active, "node "+last.Name+" runs an older version")
	}
	replace(last, current)
	awaitOldStandbyAlarm(t, active, false)
	whileCounting(t, c.Nodes(), func() { finalizeUpgradeFrom(t, active, release) })
	switchTo(second)
	active.Verify()
}

// whileCounting runs step while a client at each node increments a counter of its own.
func whileCounting(t *testing.T, nodes []*cluster.Node, step func()) {
	t.Helper()
	var stop atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop.Store(true)
	for _, n := range nodes {
		started := make(chan struct{})
		clients.Go(func() {
			client := redis.NewClient(&redis.Options{Network: "unix", Addr: n.Socket, MaxRetries: -1, ReadTimeout: waitLong})
			defer func() { _ = client.Close() }()
			count, err := client.Incr(t.Context(), n.Name).Result()
			close(started)
			for last := false; err == nil && !last; count += 3 {
				last = stop.Load() // one more round after the step
				err = countThree(t.Context(), client, n.Name, count)
			}
			if err != nil {
				t.Errorf("client of %s: %v", n.Name, err)
			}
		})
		<-started
	}
	step()
}

// countThree increments a counter with one pipeline: directly, in a script and in a transaction.
func countThree(ctx context.Context, client *redis.Client, key string, count int64) error {
	pipe := client.Pipeline()
	plain := pipe.Incr(ctx, key)
	script := pipe.Eval(ctx, "return redis.call('INCR', KEYS[1])", []string{key})
	pipe.Do(ctx, "MULTI")
	pipe.Do(ctx, "INCR", key)
	exec := pipe.Do(ctx, "EXEC")
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	got := fmt.Sprint(plain.Val(), script.Val(), exec.Val())
	if want := fmt.Sprint(count+1, count+2, []int64{count + 3}); got != want {
		return fmt.Errorf("replies %s, want %s", got, want)
	}
	return nil
}

// largeValuesArrive forwards messages that exceed a window, and reads that fill several answers.
func largeValuesArrive(t *testing.T, standby *cluster.Node) {
	t.Helper()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: standby.Socket, MaxRetries: -1, ReadTimeout: waitLong})
	defer func() { _ = client.Close() }()
	value := strings.Repeat(standby.Name, 400<<10)
	if err := client.Set(t.Context(), "large", value, 0).Err(); err != nil {
		t.Fatal(err)
	}
	pipe := client.Pipeline()
	var reads []*redis.StringCmd
	for range 16 {
		reads = append(reads, pipe.Get(t.Context(), "large"))
	}
	if _, err := pipe.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, read := range reads {
		if read.Val() != value {
			t.Fatalf("read %d through %s returns another value, of %d bytes", i, standby.Name, len(read.Val()))
		}
	}
}

// messagesArrive checks that the active counts a standby's subscriber while it is subscribed, and
// that it gets a message. The two nodes run different releases.
func messagesArrive(t *testing.T, active, standby *cluster.Node) {
	t.Helper()
	awaitCount := func(want int64) {
		cluster.Until(t, waitLong, func() error {
			counts, err := active.Redis().PubSubNumSub(t.Context(), "news").Result()
			if err == nil && counts["news"] != want {
				err = fmt.Errorf("%s counts %d subscribers, want %d", active.Name, counts["news"], want)
			}
			return err
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitLong)
	defer cancel()
	subscriber := standby.Redis().Subscribe(ctx, "news")
	if _, err := subscriber.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	awaitCount(1)
	if err := active.Redis().Publish(ctx, "news", "hello").Err(); err != nil {
		t.Fatal(err)
	}
	if m, err := subscriber.ReceiveMessage(ctx); err != nil || m.Payload != "hello" {
		t.Fatalf("subscriber on %s: %v, %v", standby.Name, m, err)
	}
	_ = subscriber.Close()
	awaitCount(0)
}

func restrictedScriptFails(t *testing.T, n *cluster.Node, want string) {
	t.Helper()
	shop := redis.NewClient(&redis.Options{Network: "unix", Addr: n.Socket, Username: "shop", Password: "secret", ReadTimeout: waitLong})
	defer func() { _ = shop.Close() }()
	err := shop.Eval(t.Context(), "return redis.call('SET', 'salary', 0)", nil).Err()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("restricted script at %s: %v, want an error with %q", n.Name, err, want)
	}
}

func awaitOldStandbyAlarm(t *testing.T, active *cluster.Node, raised bool) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		status, err := active.Status()
		if err == nil && strings.Contains(fmt.Sprint(status.Alarms), "ACL rules do not apply") != raised {
			err = fmt.Errorf("alarms are %q", status.Alarms)
		}
		return err
	})
}
