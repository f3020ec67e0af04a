//go:build integration

package server

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/test/support/difftest"
	"repld/wal"
)

// pausingBackend can hold the goroutine that has completed a long read of committed state.
type pausingBackend struct {
	*fakeBackend
	pause atomic.Pointer[func()]
}

func (b *pausingBackend) pauseNextLongRead(t *testing.T) (release func()) {
	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	b.pause.Store(new(func() { <-released }))
	return release
}

type pausingView struct {
	backend.View
	b *pausingBackend
}

func (b *pausingBackend) View(now time.Time) (backend.View, error) {
	v, err := b.fakeBackend.View(now)
	return pausingView{v, b}, err
}

func (v pausingView) Close() error {
	if v.Effort() > kv.LongEffort+100 { // so it was not stopped
		if pause := v.b.pause.Swap(nil); pause != nil {
			(*pause)()
		}
	}
	return v.View.Close()
}

// R22: while a long command reads, 16 other connections read and write. A write still takes effect
// at one moment, after theirs.
func TestLongCommandDelaysNobodyElse(t *testing.T) {
	b := &pausingBackend{fakeBackend: newFake(t)}
	_, path := startServer(t, Options{Backend: b})
	other := dial(t, path)
	other.pipeline("RPUSH l"+numbered(5000, "#"), "SADD s"+numbered(5000, "#"), "ZADD z"+numbered(5000, "# #"))
	for _, c := range []struct{ lines, meanwhile, want string }{
		{"LPOS l 4999", "PING", ":4999"},
		{"LSET l 4990 x;LPOS l x;LSET l 4990 4990", "PING", "+OK :4990 +OK"},
		{"SINTERCARD 1 s", "PING", ":5000"},
		{"MULTI;LPOS l 4999;EXEC", "PING", "+OK +QUEUED [:4999]"},
		{"EVAL_RO return(redis.pcall('lpos','l',4999)) 0", "PING", ":4999"},
		{"SORT l DESC LIMIT 0 1", "LSET l 0 9999", `["9999"]`},
		{"LREM l 0 4999;LLEN l", "PING", ":1 :4999"},
		{"LREM l 0 4998", "LSET l 7 4998", ":2"},
		{"LINSERT l BEFORE 4997 x", "RPOP l", ":-1"},
		{"SUNIONSTORE d s new", "SADD new x", ":5001"},
		{"MULTI;INCR n;SADD s y;SINTERSTORE d s;EXEC", "PING", "+OK +QUEUED +QUEUED +QUEUED [:1 :1 :5001]"},
		{"MULTI;SDIFFSTORE s s new;SDIFFSTORE d s s;EXEC", "PING", "+OK +QUEUED +QUEUED [:5001 :0]"},
		{"WATCH n;MULTI;SUNIONSTORE d s;EXEC", "INCR n", "+OK +OK +QUEUED nil"},
		{"ZUNIONSTORE d 1 z;ZSCORE d 7", "ZADD z 8 7", `:5000 "8"`},
		{"ZRANGESTORE d z 0 -1;EXISTS d", "SWAPDB 0 1", ":0 :0"},
	} {
		release := b.pauseNextLongRead(t)
		replies := dial(t, path).sendAll(c.lines)
		eventually(t, c.lines+" has read", func() bool { return b.pause.Load() == nil })
		for range 16 {
			expect(t, dial(t, path).pipeline("SET hot 1", "GET hot"), "+OK", `"1"`)
		}
		other.do(c.meanwhile)
		release()
		if got := replies(); got != c.want {
			t.Errorf("%s: got %s, want %s", c.lines, got, c.want)
		}
	}
}

func TestKillEndsThePipelineOfALongRead(t *testing.T) {
	b := &pausingBackend{fakeBackend: newFake(t)}
	srv, path := startServer(t, Options{Backend: b})
	killed, other := dial(t, path), dial(t, path)
	id := killed.do("CLIENT ID")[1:]
	other.do("RPUSH l" + numbered(5000, "#"))
	release := b.pauseNextLongRead(t)
	killed.sendAll("SET k first;LPOS l absent;SET k late")
	eventually(t, "LPOS has read", func() bool { return b.pause.Load() == nil })
	expect(t, other.pipeline("CLIENT KILL ID "+id, "SET k new"), ":1", "+OK")
	release()
	eventually(t, "the client is gone", func() bool { return len(srv.sessions()) == 1 })
	expect(t, other.pipeline("GET k"), `"new"`)
}

func TestLargeResultsAreStoredAsInRedis(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	nc, err := difftest.Redis(t)()
	if err != nil {
		t.Fatal(err)
	}
	ours, redis := dial(t, path), peerOf(t, nc)
	const (
		set  = ";OBJECT ENCODING d;SORT d ALPHA;SISMEMBER d 77;SREM d 7 8"
		zset = ";OBJECT ENCODING d;ZRANGE d 0 -1 WITHSCORES;ZRANK d 77;ZSCORE d 9;ZPOPMAX d;ZADD d 50 x;ZRANGE d 99 101"
	)
	for _, n := range []int{128, 129, 513, 5000} {
		lines := "FLUSHALL;SADD s" + numbered(n, "#") + ";ZADD z" + numbered(n, "1# #") + ";SADD t 1 x" +
			";SINTERSTORE d s" + set + ";SUNIONSTORE d t s d" + set + ";ZUNIONSTORE d 3 z s t" + zset +
			";ZINTERSTORE d 2 s z WEIGHTS 1 -1" + zset + ";ZRANGESTORE d z 0 -1 REV" + zset + ";ZDIFFSTORE d 2 s t" + zset
		for line := range strings.SplitSeq(lines, ";") {
			if got, want := ours.do(line), redis.do(line); got != want {
				t.Fatalf("%d elements: %.40s: got %.200s, want %.200s", n, line, got, want)
			}
		}
	}
}

// busyBackend lets every second submission of an event loop find the lock taken.
type busyBackend struct {
	*fakeBackend
	calls atomic.Int64
}

func (b *busyBackend) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if backend.IsOnLoop(ctx) && b.calls.Add(1)%2 == 0 {
		done(0, backend.ErrLockBusy)
		return
	}
	b.fakeBackend.Submit(ctx, fn, done)
}

func TestBusyLockKeepsTheOrderOfWrites(t *testing.T) {
	_, path := startServer(t, Options{Backend: &busyBackend{fakeBackend: newFake(t)}, MaxBatch: 2})
	p := dial(t, path)
	for range 20 {
		expect(t, p.pipeline("SET n 0", "INCR n", "INCR n", "RPUSH l x", "INCR n"), "+OK", ":1", ":2", ":1", ":3")
		expect(t, p.pipeline("BLPOP l 0"), `["l" "x"]`)
	}
}
