//go:build e2e

package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/redis/rdb"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// fillMany is a script that creates a range of keys, cycling through all types.
const fillMany = `for i = tonumber(ARGV[1]), ARGV[2] - 1 do
	local key, kind = 'many:' .. i, i % 10
	if kind == 0 then redis.call('rpush', key, 'a', i)
	elseif kind == 1 then redis.call('hset', key, 'f', i, 'g', 'text')
	elseif kind == 2 then redis.call('sadd', key, 'a', i)
	elseif kind == 3 then redis.call('zadd', key, i, 'a', 0.5, 'b')
	elseif kind == 4 then redis.call('xadd', key, '1-1', 'n', i)
	else redis.call('set', key, string.rep(i, 10), 'ex', 99999) end
end return 0`

// migratingClient appends to its own list on whichever of two servers accepts writes.
type migratingClient struct {
	acked   []string
	longest time.Duration // longest gap between acked writes
}

func (m *migratingClient) run(ctx context.Context, key string, servers ...*redis.Client) {
	last, at := time.Now(), 0
	for n, tick := 0, time.Tick(10*time.Millisecond); ; n++ {
		<-tick
		if err := servers[at].RPush(context.Background(), key, n).Err(); err != nil {
			at = 1 - at
		} else {
			m.acked, m.longest, last = append(m.acked, strconv.Itoa(n)), max(m.longest, time.Since(last)), time.Now()
		}
		if ctx.Err() != nil {
			m.longest = max(m.longest, time.Since(last))
			return
		}
	}
}

// TestMove migrates data from Redis and back while 16 clients write. `make demo-move` runs it with
// KEYS set to a million.
func TestMove(t *testing.T) {
	keys, _ := strconv.Atoi(cmp.Or(os.Getenv("KEYS"), "5000"))
	old := newServer(t, "--repl-backlog-size", "64mb")
	fill(t, old.Client, 1000)
	for from := 0; from < keys; from += 10_000 {
		if err := old.Eval(t.Context(), fillMany, nil, from, min(from+10_000, keys)).Err(); err != nil {
			t.Fatal(err)
		}
	}
	a := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, Sentinel: true}).Node("a")
	a.MustPromote()
	here := redis.NewClient(&redis.Options{Addr: a.TCP, MaxRetries: -1, ReadTimeout: 10 * time.Minute})
	defer here.Close()

	acked, stages, longest := 0, 0, time.Duration(0)
	// stage runs replctl import under writes, calls then to wait, and checks that the old server
	// has every acked write.
	stage := func(then func(), args ...string) time.Duration {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var clients [16]migratingClient
		var wg sync.WaitGroup
		stages++
		key := func(i int) string { return fmt.Sprint("client:", stages, ":", i) }
		for i := range clients {
			wg.Go(func() { clients[i].run(ctx, key(i), old.Client, here) })
		}
		began := time.Now()
		out, err := replctl(t, a, append([]string{"import"}, args...)...)
		if err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		t.Logf("$ replctl import %s\n%s", strings.Join(args, " "), out)
		then()
		stop()
		wg.Wait()
		then()
		for i, m := range clients {
			acked, longest = acked+len(m.acked), max(longest, m.longest)
			has := old.LRange(t.Context(), key(i), 0, -1).Val()
			if lost := slices.DeleteFunc(m.acked, func(n string) bool { return slices.Contains(has, n) }); len(lost) > 0 {
				t.Fatalf("client %d has lost the writes %v", i, lost)
			}
		}
		return took
	}
	url := "redis://" + old.addr
	imported := stage(func() {}, url)
	before := content(t, old.Client)
	stage(func() { old.waitCaughtUp(a) }, "--cut-over", "--way-back", a.TCP)
	moved := content(t, here)
	requireEqual(t, "the old server follows", content(t, old.Client), moved)
	maps.DeleteFunc(moved, func(key, _ string) bool { return key == "0 reached" || strings.HasPrefix(key, "0 client:2:") })
	requireEqual(t, "moved in", moved, before)
	stage(func() {
		cluster.Until(t, time.Minute, func() error {
			if key := "client:3:0"; old.LLen(t.Context(), key).Val() < here.LLen(t.Context(), key).Val()+10 {
				return errors.New("the clients have not come back")
			}
			return nil
		})
	}, url, "--hand-back")
	back, left := content(t, old.Client), content(t, here)
	// These clients continued on the old server, where stage checked them.
	for _, all := range []map[string]string{back, left} {
		maps.DeleteFunc(all, func(key, _ string) bool { return strings.HasPrefix(key, "0 client:3:") })
	}
	requireEqual(t, "handed back", back, left)
	if os.Getenv("KEYS") != "" { // check timings only in a dedicated run
		if longest > time.Second {
			t.Fatalf("a client has waited %v between two writes, want at most a second", longest)
		}
		figures = fmt.Sprintf("demo-move: keys=%d equal=ok acked=%d lost=0 import_s=%.1f longest_wait_ms=%d way_back=ok\n", len(before), acked, imported.Seconds(), longest.Milliseconds())
	}
}

// TestImportMemory imports a multi-gigabyte file of strings and 100 MB collections, and checks that
// the node does not hold it in memory.
func TestImportMemory(t *testing.T) {
	gb, _ := strconv.Atoi(testenv.OptIn(t, "GB", "import a file of that size"))
	if gb <= 0 {
		t.Fatal("GB must be a positive number")
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "large.rdb"))
	if err != nil {
		t.Fatal(err)
	}
	const part = 100_000
	f, noise, value := rdb.NewWriter(file, false), rand.NewChaCha8([32]byte{}), make([]byte, 1000)
	f.BeginDatabase(0, 0)
	for n := range gb * 5 {
		f.BeginCollection(rdb.List, fmt.Append(nil, "list:", n), 0, part)
		for i := range 2 * part {
			if _, _ = noise.Read(value); i < part {
				f.WriteElement(value)
			} else {
				f.String(fmt.Appendf(nil, "%x", value[:8]), value, 0)
			}
		}
	}
	if _, err := f.End(); errors.Join(err, file.Close()) != nil {
		t.Fatal("the file is not whole:", err)
	}
	a := startActive(t)
	peak := func() int {
		n, _ := strconv.Atoi(a.Redis().InfoMap(t.Context(), "memory").Item("Memory", "used_memory_peak"))
		return n / 1e6
	}
	own := peak()
	out, err := replctl(t, a, "import", file.Name())
	if more := peak() - own; err != nil || more <= 0 || more > 512 {
		t.Errorf("%d MB more, %v", more, err)
	}
	t.Logf("%s%d MB at most, %d MB before", out, peak(), own)
}
