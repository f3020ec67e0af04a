//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// feedReader rebuilds the keyspace from the change feed. It switches nodes at random and when a
// connection breaks.
type feedReader struct {
	id      string
	counter int // the last value of the key "n"
	// Elements by key (a string is element ""); nil if the feed omitted them.
	keys    map[string]map[string]string
	entries int
	moves   int
}

// next reads one batch from a node.
func (f *feedReader) next(ctx context.Context, n *cluster.Node, count int64) error {
	res, err := n.Redis().XRead(ctx, &redis.XReadArgs{Streams: []string{"repld:log", f.id}, Count: count, Block: 100 * time.Millisecond}).Result()
	if err != nil || len(res) == 0 {
		if err != nil && (strings.HasPrefix(err.Error(), "TRIMMED") || strings.HasPrefix(err.Error(), "GIVENUP")) {
			return err
		}
		return nil // the node is down or has nothing new; try the next one
	}
	for _, m := range res[0].Messages {
		if err := f.apply(m); err != nil {
			return fmt.Errorf("%s from %s, behind %s: %v: %w", m.ID, n.Name, f.id, m.Values, err)
		}
		f.id = m.ID
		f.entries++
	}
	return nil
}

func (f *feedReader) apply(m redis.XMessage) error {
	key, _ := m.Values["key"].(string)
	if key == "n" {
		value, _ := m.Values["value"].(string)
		if v, err := strconv.Atoi(value); err != nil || v != f.counter+1 {
			return fmt.Errorf("the counter was %d", f.counter)
		}
		f.counter++
	}
	switch m.Values["op"] {
	case "mark":
		return nil
	case "flush":
		f.keys = map[string]map[string]string{}
		return nil
	case "del":
		delete(f.keys, key)
		return nil
	case "set":
		f.keys[key] = map[string]string{}
	case "change":
	default:
		return fmt.Errorf("unknown op")
	}
	if m.Values["omitted"] != nil {
		f.keys[key] = nil
	}
	holds := f.keys[key]
	if holds == nil {
		return nil
	}
	for name, value := range m.Values {
		switch {
		case name == "value":
			holds[""] = value.(string)
		case name[0] == '+':
			holds[name[1:]] = value.(string)
		case name[0] == '-':
			delete(holds, name[1:])
		}
	}
	return nil
}

const soonGone = "for a moment"

// randomWrite changes something; its outcome may be unknown.
func randomWrite(ctx context.Context, c *redis.Client, rnd *rand.Rand) {
	key := func(kind string) string { return fmt.Sprint(kind, ":", rnd.IntN(4)) }
	field := func() string { return fmt.Sprint("f", rnd.IntN(300)) }
	one := func(c redis.Cmdable, kinds int) {
		switch rnd.IntN(kinds) {
		case 0:
			c.Set(ctx, key("s"), rnd.Int(), 0)
		case 1:
			c.Del(ctx, key("s"), key("h"), key("z"))
		case 2, 3:
			c.HSet(ctx, key("h"), field(), rnd.Int(), field(), rnd.Int())
		case 4:
			c.HDel(ctx, key("h"), field(), field())
		case 5, 6:
			c.ZAdd(ctx, key("z"), redis.Z{Score: float64(rnd.IntN(100)), Member: field()})
		case 7:
			c.ZRem(ctx, key("z"), field())
		case 8:
			c.Rename(ctx, key("h"), key("h"))
		case 9:
			c.Set(ctx, key("s"), soonGone, 5*time.Millisecond)
		default:
			c.Incr(ctx, "n")
		}
	}
	if rnd.IntN(3) > 0 {
		one(c, 14)
		return
	}
	_, _ = c.TxPipelined(ctx, func(p redis.Pipeliner) error { // the feed shows the outcome
		for range 1 + rnd.IntN(4) {
			one(p, 10) // skip the counter: a record reports each key only once
		}
		return nil
	})
}

// TestFeedOverFailovers checks that change feed readers that switch between nodes see every
// committed change once and in order, and no uncommitted change. The active is killed three times
// and switched over once.
//
// Faults: P1 (the active dies while clients read its log)
func TestFeedOverFailovers(t *testing.T) {
	t.Parallel()
	rnd := seededRand(t)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Forward: true, StandbyReads: true})
	active := c.Node("a")
	active.MustPromote()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writing, enough := context.WithCancel(ctx)

	var writers, readers sync.WaitGroup
	var written atomic.Int64
	for range 4 {
		r := rand.New(rand.NewPCG(rnd.Uint64(), 1))
		writers.Go(func() {
			for writing.Err() == nil {
				randomWrite(writing, c.Nodes()[r.IntN(3)].Redis(), r)
				written.Add(1)
			}
		})
	}
	var end atomic.Int64 // final counter value, once known
	followers := make([]*feedReader, 4)
	errs := make(chan error, len(followers))
	for i := range followers {
		f := &feedReader{id: "0", keys: map[string]map[string]string{}}
		followers[i] = f
		r := rand.New(rand.NewPCG(rnd.Uint64(), 2))
		readers.Go(func() {
			n := c.Nodes()[r.IntN(3)]
			for ctx.Err() == nil && (end.Load() == 0 || f.counter < int(end.Load())) {
				if r.IntN(20) == 0 || !n.Alive() {
					n = c.Nodes()[r.IntN(3)]
					f.moves++
				}
				if err := f.next(ctx, n, r.Int64N(50)); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	progress := func() {
		t.Helper()
		from := written.Load()
		cluster.Until(t, time.Minute, func() error {
			if n := written.Load() - from; n < 500 {
				return fmt.Errorf("%d writes", n)
			}
			return nil
		})
	}
	progress()
	for range rounds(t, 3) {
		others := c.Others(active.Name)
		next := others[rnd.IntN(len(others))]
		active.Kill()
		next.MustPromote()
		active.Start()
		active.WaitCaughtUp(next, time.Minute)
		active = next
		progress()
	}
	enough()
	writers.Wait()

	last := active.Redis()
	cluster.Until(t, time.Minute, func() error { return checkKeysExpired(ctx, last) })
	cluster.Until(t, time.Minute, func() error { return last.Incr(ctx, "n").Err() })
	n, err := last.Get(ctx, "n").Int64()
	if err != nil {
		t.Fatal(err)
	}
	end.Store(n)
	readers.Wait()
	select {
	case err := <-errs:
		t.Fatal(err)
	default:
	}
	for i, f := range followers {
		// Some readers may not have seen the expiry yet.
		maps.DeleteFunc(f.keys, func(_ string, holds map[string]string) bool { return holds[""] == soonGone })
		if f.counter != int(n) {
			t.Errorf("reader %d has counted to %d of %d", i, f.counter, n)
		}
		if !maps.EqualFunc(f.keys, followers[0].keys, func(a, b map[string]string) bool { return maps.Equal(a, b) }) {
			t.Errorf("readers 0 and %d do not hold the same", i)
		}
	}
	compare(t, last, followers[0].keys)
	t.Logf("%d writes, counted to %d; entries and moves of the readers: %v", written.Load(), n, func() (all []string) {
		for _, f := range followers {
			all = append(all, fmt.Sprint(f.entries, "/", f.moves))
		}
		return all
	}())
}

// checkKeysExpired returns an error while a short-lived key still exists.
func checkKeysExpired(ctx context.Context, c *redis.Client) error {
	keys, err := c.Keys(ctx, "s*").Result()
	if err != nil || len(keys) == 0 {
		return err
	}
	values, err := c.MGet(ctx, keys...).Result()
	if slices.Contains(values, any(soonGone)) {
		return errors.New("a key that was set for a moment is still there")
	}
	return err
}

// compare checks that the database matches the keyspace that a reader rebuilt.
func compare(t *testing.T, c *redis.Client, keys map[string]map[string]string) {
	t.Helper()
	ctx := t.Context()
	there, err := c.Keys(ctx, "*").Result()
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(there)
	for _, key := range there {
		holds, told := keys[key]
		if !told {
			t.Errorf("%s is there and was not told", key)
		}
		if holds == nil {
			continue
		}
		real := map[string]string{}
		switch key[0] {
		case 'h':
			real, err = c.HGetAll(ctx, key).Result()
		case 'z':
			var list []redis.Z
			list, err = c.ZRangeWithScores(ctx, key, 0, -1).Result()
			for _, z := range list {
				real[z.Member.(string)] = strconv.FormatFloat(z.Score, 'g', -1, 64)
			}
		default:
			real[""], err = c.Get(ctx, key).Result()
		}
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(real, holds) {
			t.Errorf("%s holds %v, told was %v", key, real, holds)
		}
	}
	for key := range keys {
		if !slices.Contains(there, key) {
			t.Errorf("%s is not there, and its end was not told", key)
		}
	}
}

// TestWatch checks that replctl watch prints changes, resumes after its node restarts, and reports
// the position to resume from.
func TestWatch(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	a.MustPromote()
	ctx := t.Context()
	cluster.Until(t, time.Minute, func() error { return a.Redis().HSet(ctx, "cart:1", "colour", "red").Err() })
	run := func(args ...string) (*exec.Cmd, *bufio.Scanner) {
		t.Helper()
		cmd := exec.Command(cluster.Binary(t, "replctl"), append([]string{"--config", a.Config(), "watch"}, args...)...)
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		return cmd, bufio.NewScanner(out)
	}
	line := func(s *bufio.Scanner, want string) {
		t.Helper()
		if !s.Scan() || !strings.Contains(s.Text(), want) {
			t.Fatalf("printed %q (%v), want %q", s.Text(), s.Err(), want)
		}
	}
	people, text := run("cart:*", "--from", "0")
	programs, objects := run("cart:*", "--from", "0", "-o", "json")
	line(text, `set hash "cart:1" +"colour"="red"`)
	line(objects, `"key":"cart:1","type":"hash","expires_ms":0,"elements":[{"name":"colour","value":"red"}]}`)
	a.Kill()
	a.Start()
	a.MustPromote()
	cluster.Until(t, time.Minute, func() error { return a.Redis().Set(ctx, "cart:2", "\xff", time.Hour).Err() })
	line(text, `set "cart:2" "\xff" expires `)
	line(objects, `"key":"cart:2","type":"string","value_base64":"/w==","expires_ms":1`)
	for _, cmd := range []*exec.Cmd{people, programs} {
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("interrupted: %v", err)
		}
	}
	out, err := exec.Command(cluster.Binary(t, "replctl"), "--config", a.Config(), "watch", "--from", "1-30064771072", "--timeout", "1m").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "GIVENUP") {
		t.Errorf("an id of another history: %v, %s", err, out)
	}
}

// TestFeedUnblocked checks that CLIENT UNBLOCK wakes a blocked feed reader and leaves its
// connection usable.
func TestFeedUnblocked(t *testing.T) {
	t.Parallel()
	a, ctx := cluster.InProcess(t, cluster.Spec{Nodes: cluster.Hot("a")}).Node("a"), t.Context()
	waitWritable(t, a)
	reader := a.Redis().Conn()
	defer reader.Close()
	id := reader.ClientID(ctx).Val()
	for how, want := range map[string]string{"TIMEOUT": "redis: nil", "ERROR": "UNBLOCKED"} {
		ended := make(chan error, 1)
		go func() { ended <- reader.XRead(ctx, &redis.XReadArgs{Streams: []string{"repld:log", "$"}}).Err() }()
		cluster.Until(t, waitLong, func() error {
			if n, err := a.Redis().Do(ctx, "CLIENT", "UNBLOCK", id, how).Int(); n != 1 {
				return fmt.Errorf("nobody waits: %v", err)
			}
			return nil
		})
		if err := <-ended; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", how, err)
		}
	}
}

// BenchmarkFeedDelay measures the time from sending a write to reading it from a standby's change
// feed, under 16 writers.
func BenchmarkFeedDelay(b *testing.B) {
	c := cluster.Processes(b, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	active, standby, ctx := c.Node("a"), c.Node("b"), b.Context()
	active.MustPromote()
	defer cluster.StartWriters(b, c, 16, active).Stop()
	id, longest := active.Redis().Do(ctx, "REPLD.POSITION").Val().(string), time.Duration(0)
	for b.Loop() {
		began := time.Now()
		written := active.Redis().Incr(ctx, "seen").Err()
		got, err := standby.Redis().XRead(ctx, &redis.XReadArgs{Streams: []string{"repld:log:seen", id}}).Result()
		if err := errors.Join(written, err); err != nil {
			b.Fatal(err)
		}
		id, longest = got[0].Messages[0].ID, max(longest, time.Since(began))
	}
	b.ReportMetric(longest.Seconds()*1000, "longest-ms")
}
