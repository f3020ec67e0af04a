//go:build e2e

package migration

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/difftest"
	"repld/test/support/respclient"
	"repld/test/support/seed"
)

// startActive starts a node that takes writes, over TCP too.
func startActive(t testing.TB) *cluster.Node {
	t.Helper()
	n, _ := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a"), Sentinel: true}).WaitActive(0, time.Minute)
	cluster.Until(t, time.Minute, func() error { return n.Redis().Del(t.Context(), "nothing").Err() })
	return n
}

// follow makes the server a replica of a node.
func (s *server) follow(n *cluster.Node) {
	s.t.Helper()
	host, port, _ := net.SplitHostPort(n.TCP)
	if err := s.Do(s.t.Context(), "REPLICAOF", host, port).Err(); err != nil {
		s.t.Fatal(err)
	}
	s.waitCaughtUp(n)
}

// waitCaughtUp waits until the server has all that was written to a node.
func (s *server) waitCaughtUp(n *cluster.Node) {
	s.t.Helper()
	s.replicateMarker(n)
	// The first marker may have arrived in the RDB file, ahead of later commands.
	s.replicateMarker(n)
}

// replicateMarker writes to a node and waits until the write reaches the server.
func (s *server) replicateMarker(n *cluster.Node) {
	s.t.Helper()
	ctx, now := s.t.Context(), time.Now().String()
	cluster.Until(s.t, time.Minute, func() error { return n.Redis().Set(ctx, "reached", now, 0).Err() })
	cluster.Until(s.t, time.Minute, func() error {
		got, err := s.Get(ctx, "reached").Result()
		if errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Fatalf("the replica has ended:\n%s", s.log())
		}
		if got != now {
			return fmt.Errorf("the replica is behind: %v\n%s", err, s.log())
		}
		return nil
	})
}

func (s *server) log() string {
	b, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	return string(b)
}

// checkFullSyncs checks how many full syncs a node has served. An extra one could hide an incorrect
// incremental update.
func checkFullSyncs(t testing.TB, n *cluster.Node, want string) {
	t.Helper()
	if got := n.Redis().InfoMap(t.Context(), "stats").Item("Stats", "sync_full"); got != want {
		t.Errorf("the whole state was sent %s times, want %s", got, want)
	}
}

// churn is a random command on one of a few collections that are large enough to have rows.
func churn(r *rand.Rand, clock *int) []string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	*clock++
	line := pick(
		"LPUSH l$ % % %", "RPUSH l$ % % %", "LPOP l$", "RPOP l$ 2", "LSET l$ # %", "LREM l$ 1 %", "LINSERT l$ BEFORE % %", "LINSERT l$ AFTER % %", "LTRIM l$ 1 -2", "LMOVE l$ l$ LEFT RIGHT",
		"HSET h$ % # % #", "HDEL h$ %", "SADD s$ % %", "SPOP s$", "ZADD z$ # % -inf %", "ZPOPMIN z$", "ZINCRBY z$ 0.1 %",
		"XADD x$ ! f %", "XADD x$ ! f % g #", "XADD x$ MAXLEN # ! f v", "XDEL x$ ? ? ? ?", "XGROUP CREATE x$ g$ 0 MKSTREAM", "XREADGROUP GROUP g$ c$ COUNT 3 STREAMS x$ >",
		"XREADGROUP GROUP g$ c$ STREAMS x$ 0", "XACK x$ g$ ? ? ? ?", "XAUTOCLAIM x$ g$ c$ 0 ? COUNT 2")
	if r.IntN(25) == 0 {
		line = strings.ReplaceAll(pick(
			"RENAME k$ k$", "COPY k$ k$ REPLACE", "MOVE k$ $", "DEL k$", "EXPIRE k$ 9999#", "PERSIST k$", "SWAPDB 0 1", "SELECT $",
			"XGROUP DESTROY x$ g$", "XGROUP DELCONSUMER x$ g$ c$", "XGROUP SETID x$ g$ ?", "XTRIM x$ MAXLEN 0"), "k", pick("l", "h", "s", "z", "x"))
	}
	words := strings.Fields(line)
	for i, w := range words {
		words[i] = strings.NewReplacer("$", pick("0", "1"), "#", strconv.Itoa(r.IntN(30)), "%", fmt.Sprintf("%0150d", r.IntN(40)), "!", strconv.Itoa(*clock), "?", strconv.Itoa(max(*clock-r.IntN(60), 1))).Replace(w)
	}
	return words
}

// TestReplica checks that a Redis replica ends up with the same data and rejects no command, for
// both small and large batches of changes.
func TestReplica(t *testing.T) {
	a, s, ctx := startActive(t), newServer(t), t.Context()
	fill(t, a.Redis(), 300)
	s.follow(a)
	requireEqual(t, "from the file", content(t, s.Client), content(t, a.Redis()))
	if err := errors.Join(a.Redis().FlushAll(ctx).Err(), a.Redis().FunctionFlush(ctx).Err()); err != nil {
		t.Fatal(err)
	}
	s.waitCaughtUp(a)
	requireEqual(t, "emptied", content(t, s.Client), content(t, a.Redis()))
	fill(t, a.Redis(), 1200)
	s.waitCaughtUp(a)
	requireEqual(t, "by commands", content(t, s.Client), content(t, a.Redis()))
	if err := a.Redis().FlushDB(ctx).Err(); err != nil {
		t.Fatal(err)
	}

	r, clock := rand.New(rand.NewPCG(seed.Seed(t), 1)), 0
	for round := range 40 * rounds() {
		var list [][]string
		for range 1 << r.IntN(9) {
			if round%20 < 15 {
				list = append(list, churn(r, &clock))
			} else {
				list = append(list, difftest.Commands(r)...)
			}
		}
		if round%3 == 0 {
			list = slices.Concat([][]string{{"MULTI"}}, list, [][]string{{"EXEC"}})
		}
		send(t, a, list)
		s.waitCaughtUp(a)
		waitEqual(t, s.Client, a.Redis())
	}
	if strings.Contains(s.log(), "CRITICAL") {
		t.Errorf("the replica has refused commands:\n%s", s.log())
	}
	checkFullSyncs(t, a, "1")
}

// send runs commands on a new connection and ignores the replies.
func send(t testing.TB, n *cluster.Node, list [][]string) {
	t.Helper()
	conn, err := net.Dial("unix", n.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var b bytes.Buffer
	for _, words := range append(list, []string{"QUIT"}) {
		b.WriteString(respclient.Encode(words...))
	}
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err = b.WriteTo(conn); err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestReplicaIsSentWhatChanged checks that changing a large collection sends the replica no more
// than changing a small one.
func TestReplicaIsSentWhatChanged(t *testing.T) {
	a, s, ctx := startActive(t), newServer(t), t.Context()
	fill(t, a.Redis(), 3000)
	s.follow(a)
	offset := func() int {
		n, _ := strconv.Atoi(s.InfoMap(ctx, "replication").Item("Replication", "slave_repl_offset"))
		return n
	}
	for _, line := range []string{"LMOVE longlist longlist LEFT RIGHT", "LSET longlist 1500 x", "LREM longlist 1 2lo", "HSET longhash f1 x", "SREM longset m1", "ZADD longzset 7 m1",
		"XADD stream MAXLEN 2990 * a b", "XREADGROUP GROUP g ann COUNT 1 STREAMS stream >", "EXPIRE longset 9999", "SWAPDB 0 5"} {
		before := offset()
		send(t, a, [][]string{strings.Fields(line)})
		s.replicateMarker(a)
		if n := offset() - before; n <= 0 || n > 2000 {
			t.Errorf("%s took %d bytes", line, n)
		}
	}
	requireEqual(t, "at the end", content(t, s.Client), content(t, a.Redis()))
}

// TestReplicaOverSwitchover checks that the replication link survives a role change on a node that
// serves reads, and reconnects after the node is killed.
func TestReplicaOverSwitchover(t *testing.T) {
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, Sentinel: true, StandbyReads: true})
	a, b, s := c.Node("a"), c.Node("b"), newServer(t)
	a.MustPromote()
	s.follow(a)
	a.MustSwitchover("b")
	fill(t, b.Redis(), 200)
	s.waitCaughtUp(b)
	requireEqual(t, "from a standby", content(t, s.Client), content(t, b.Redis()))
	a.Kill()
	a.Start()
	s.waitCaughtUp(b)
	requireEqual(t, "after a kill", content(t, s.Client), content(t, b.Redis()))
	a.Stop() // a connected replica must not block shutdown
}

// TestFieldsExpireOnReplica checks that a Redis without field TTLs accepts the hash and loses the
// field when it expires.
func TestFieldsExpireOnReplica(t *testing.T) {
	a, s := startActive(t), newServer(t)
	send(t, a, [][]string{{"HSET", "h", "late", "1", "soon", "2"}, {"HEXPIRE", "h", "9999", "FIELDS", "1", "late"}})
	s.follow(a)
	send(t, a, [][]string{{"HPEXPIRE", "h", "100", "FIELDS", "1", "soon"}, {"HSET", "h", "new", "3"}})
	cluster.Until(t, time.Minute, func() error {
		if got := s.HGetAll(t.Context(), "h").Val(); !maps.Equal(got, map[string]string{"late": "1", "new": "3"}) {
			return fmt.Errorf("the replica has %v", got)
		}
		return nil
	})
	s.waitCaughtUp(a)
	if at, err := s.HPExpireTime(t.Context(), "h", "late").Result(); err == nil && !slices.Equal(at, a.Redis().HPExpireTime(t.Context(), "h", "late").Val()) {
		t.Errorf("the field expires at %v", at)
	} else if err != nil {
		if _, err := replctl(t, a, "import", "redis://"+s.addr, "--hand-back"); err == nil || !strings.Contains(err.Error(), "has rejected") {
			t.Errorf("writes are handed to a Redis on which the field would stay for ever: %v", err)
		}
	}
	checkFullSyncs(t, a, "1")
}

// TestFileBySync checks that Redis loads the file fetched by redis-cli --rdb, and the one sent to
// tools that need the size up front.
func TestFileBySync(t *testing.T) {
	a, s := startActive(t), newServer(t)
	fill(t, a.Redis(), 300)
	runCommands(a.Redis(), "DEL edges") // a replica receives this key after the file
	file := filepath.Join(s.dir, "dump.rdb")
	s.kill()
	if out, err := exec.Command("redis-cli", "-s", a.Socket, "--rdb", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.start()
	requireEqual(t, "fetched", content(t, s.Client), content(t, a.Redis()))

	want, _ := os.ReadFile(file)
	want = append(fmt.Appendf(nil, "%d\r\n", len(want)), want...)
	for link := range 9 {
		conn, err := net.Dial("unix", a.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(conn, "SYNC\r\n")
		r, got := bufio.NewReader(conn), make([]byte, len(want))
		if link == 8 {
			if line, _ := r.ReadString('\n'); !strings.Contains(line, "8 replicas follow") {
				t.Errorf("one too many: %q", line)
			}
			break
		}
		cluster.Until(t, time.Minute, func() error { // redis-cli's link may still occupy a slot
			if first, _ := r.Peek(1); string(first) != "-" {
				return nil
			}
			line, _ := r.ReadString('\n')
			fmt.Fprint(conn, "SYNC\r\n")
			return fmt.Errorf("link %d: %q", link, line)
		})
		_, _ = r.ReadString('$')
		if _, err := io.ReadFull(r, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%.30q, %v; want %.30q", got, err, want)
		}
	}
}
