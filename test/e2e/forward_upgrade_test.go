//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// A cluster of the last release is upgraded and downgraded node by node with its own replctl.
// Meanwhile, clients write and publish through its agent, and write through old and new standbys.
// They see no error, each write is executed once and in order (R21), and each message arrives.
func TestUpgradeAndDowngradeUnderLoad(t *testing.T) {
	t.Parallel()
	old, current := cluster.Released(t, cluster.LastRelease), cluster.Binary(t, "repld")
	cluster.ReleasedReplctl(t, cluster.LastRelease)
	c := cluster.Initialized(t, harness.Spec{Repld: old, Init: harness.Init{Archive: true}})
	agent := c.Connect(c.StartAgent(c.UserFolder("app")).OverSocket())
	replctl := func(n *cluster.Node, args ...string) {
		t.Helper()
		_, err := n.Replctl(t.Context(), args...)
		cluster.Must(t, err)
	}
	clientsOf := func(nodes []*cluster.Node) map[string]*redis.Client {
		clients := map[string]*redis.Client{"agent": agent}
		for _, n := range nodes {
			clients[n.Name] = c.Connect(n.OverSocket(c.User("app")))
		}
		return clients
	}
	replace := func(n *cluster.Node, program string) {
		whileCounting(t, clientsOf(c.Others(n.Name)), func() {
			replctl(n, "drain")
			n.Stop()
			n.Upgrade(program)
			n.Start()
			replctl(n, "wait")
			c.WaitHealthy()
		})
	}
	// switchTo makes active the active, and tries what depends on the release of a standby.
	switchTo := func(active, standby *cluster.Node) {
		whileCounting(t, clientsOf(c.Nodes()), func() { replctl(standby, "switchover", active.Name) })
		messagesArrive(t, active, standby)
		largeValuesArrive(t, standby)
	}
	first, second, third := c.Node("a"), c.Node("b"), c.Node("c")
	whilePublishing(t, agent, func() {
		for _, program := range []string{current, old} {
			replace(first, program)
			switchTo(first, second)
			switchTo(second, first)
			replace(second, program)
			replace(third, program)
			replctl(first, "verify")
		}
	})
}

// whilePublishing runs step while client publishes numbers, all of which must reach a subscriber.
// Each is part of a write, because an active of 0.9.0 can lose a lone PUBLISH in a switchover.
func whilePublishing(t *testing.T, client *redis.Client, step func()) {
	t.Helper()
	subscriber := client.Subscribe(t.Context(), "numbers")
	defer func() { _ = subscriber.Close() }()
	_, err := subscriber.ReceiveTimeout(t.Context(), waitLong)
	cluster.Must(t, err)
	var stop atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer stop.Store(true)
	running.Go(func() {
		n := 0
		for tick := time.Tick(2 * time.Millisecond); !stop.Load(); n++ {
			<-tick
			tx := client.TxPipeline()
			tx.Incr(t.Context(), "published")
			tx.Publish(t.Context(), "numbers", n)
			if _, err := tx.Exec(t.Context()); err != nil {
				t.Errorf("publish %d: %v", n, err)
				return
			}
			got, err := subscriber.ReceiveTimeout(t.Context(), waitLong)
			if m, ok := got.(*redis.Message); !ok || m.Payload != strconv.Itoa(n) {
				t.Errorf("the subscriber gets %v, %v; want message %d", got, err, n)
				return
			}
		}
		t.Logf("%d messages have arrived", n)
	})
	step()
}

// whileCounting runs step while each client increments the counter of its name.
func whileCounting(t *testing.T, clients map[string]*redis.Client, step func()) {
	t.Helper()
	var stop atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer stop.Store(true)
	for name, client := range clients {
		started := make(chan struct{})
		running.Go(func() {
			count, err := client.Incr(t.Context(), name).Result()
			close(started)
			for last := false; err == nil && !last; count += 3 {
				last = stop.Load() // one more round after the step
				err = countThree(t.Context(), client, name, count)
			}
			if err != nil {
				t.Errorf("client of %s: %v", name, err)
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
	client := standby.Redis()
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
