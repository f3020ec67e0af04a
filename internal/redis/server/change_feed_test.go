//go:build integration

package server

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/redis/go-redis/v9"

	"repld/internal/kv"
	"repld/wal"
)

// logBackend is a fake group with a log.
type logBackend struct {
	*fakeBackend
	log       *wal.Log
	onChanges atomic.Pointer[func()] // is called once, by the next Changes
}

func (b *logBackend) Changes() (*wal.Log, wal.Position) {
	if f := b.onChanges.Swap(nil); f != nil {
		(*f)()
	}
	return b.log, b.store.Applied()
}

func startServerWithLog(t testing.TB, o Options) (*Server, *logBackend, string) {
	t.Helper()
	log, _, err := wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "wal", Identity: wal.Identity{Cluster: "c", Group: "default"}, SegmentBytes: 1 << 20, MemoryBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := log.Close(); err != nil {
			t.Errorf("close log: %v", err)
		}
	})
	b := &logBackend{fakeBackend: newFakeWith(t, kv.Options{FS: vfs.NewMem()}), log: log}
	o.Backend = b
	s, path := startServer(t, o)
	b.mu.Lock() // clients may be served already
	b.applied = s.Applied
	b.beforeApply = func(frames []*wal.Frame) {
		if _, err := log.AppendFrames(frames); err != nil {
			t.Errorf("append: %v", err)
		}
	}
	b.mu.Unlock()
	return s, b, path
}

// feedEntries returns the entries after id, one per line and without timestamps, and the last ID.
func feedEntries(t *testing.T, c *redis.Client, stream, id string) (text, last string) {
	t.Helper()
	answer, err := c.Do(t.Context(), "XREAD", "STREAMS", stream, id).Result()
	if err == redis.Nil {
		return "", id
	}
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for name, entries := range answer.(map[any]any) {
		if name != stream {
			t.Errorf("asked for %s, got %v", stream, name)
		}
		for _, e := range entries.([]any) {
			last = e.([]any)[0].(string)
			fields := e.([]any)[1].([]any)
			seen := map[any]bool{}
			for i := 0; i < len(fields); i += 2 {
				if seen[fields[i]] {
					t.Errorf("field %v is there twice: %v", fields[i], fields)
				}
				if seen[fields[i]] = true; fields[i] != "time_ms" {
					fmt.Fprintf(&b, "%v=%v ", fields[i], fields[i+1])
				}
			}
			b.WriteString("\n")
		}
	}
	return strings.ReplaceAll(b.String(), " \n", "\n"), last
}

// This test fixes the feed format of each command. It is a public interface: changing a line here
// breaks users' programs.
func TestFeedEntries(t *testing.T) {
	_, _, path := startServerWithLog(t, Options{})
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: path, PoolSize: 1})
	defer c.Close()
	big := strings.Repeat("x", 200)
	many := func(cmd, key string, n, each int) []any {
		args := []any{cmd, key}
		for i := range n {
			args = append(args, fmt.Sprintf("m%03d", i))
			if each == 2 {
				args = append(args, i)
			}
		}
		return args
	}
	const never = "expires_ms=0"
	id := "0"
	for _, step := range []struct {
		cmd  []any
		want string
	}{
		{[]any{"SET", "k", "v"}, "op=set db=0 key=k type=string value=v " + never},
		{[]any{"APPEND", "k", "w"}, "op=set db=0 key=k type=string value=vw " + never},
		{[]any{"SET", "k", "", "PXAT", "9999999999999"}, "op=set db=0 key=k type=string value= expires_ms=9999999999999"},
		{[]any{"PERSIST", "k"}, "op=set db=0 key=k type=string value= " + never},
		{[]any{"PEXPIREAT", "k", "9999999999999"}, "op=set db=0 key=k type=string value= expires_ms=9999999999999"},
		{[]any{"DEL", "k"}, "op=del db=0 key=k expires_ms=9999999999999"},
		{[]any{"DEL", "k"}, ""},
		{[]any{"HSET", "h", "op", "1", "b", "2"}, "op=set db=0 key=h type=hash " + never + " +op=1 +b=2"},
		{[]any{"HDEL", "h", "op"}, "op=set db=0 key=h type=hash " + never + " +b=2"},
		{[]any{"HPEXPIREAT", "h", "9999999999999", "FIELDS", "1", "b"}, "op=set db=0 key=h type=hash " + never + " +b=2 ~b=9999999999999"},
		{[]any{"HDEL", "h", "b"}, "op=del db=0 key=h"},
		{[]any{"RPUSH", "l", "a", "b"}, "op=set db=0 key=l type=list " + never + " +0=a +1=b"},
		{[]any{"LPOP", "l"}, "op=set db=0 key=l type=list " + never + " +0=b"},
		{[]any{"SADD", "s", "m"}, "op=set db=0 key=s type=set " + never + " +m="},
		{[]any{"ZADD", "z", "1.5", "m"}, "op=set db=0 key=z type=zset " + never + " +m=1.5"},
		{[]any{"XADD", "x", "5-1", "f", "v"}, "op=set db=0 key=x type=stream " + never + " +5-1="},
		{[]any{"XADD", "x", "6-1", "f", "v"}, "op=change db=0 key=x type=stream " + never + " +6-1="},
		{[]any{"XDEL", "x", "5-1"}, "op=change db=0 key=x type=stream " + never + " -5-1="},
		{many("ZADD", "zz", 3, 2)[:2], ""},
		{[]any{"HSET", "hh", "f", big}, "op=set db=0 key=hh type=hash " + never + " +f=" + big},
		{many("HSET", "hh", 200, 2), "whole"},
		{[]any{"HSET", "hh", "m001", "new"}, "op=change db=0 key=hh type=hash +m001=new"},
		{[]any{"HPEXPIREAT", "hh", "9999999999999", "FIELDS", "1", "m001"}, "op=change db=0 key=hh type=hash " + never + " +m001=new ~m001=9999999999999"},
		{[]any{"HDEL", "hh", "m001"}, "op=change db=0 key=hh type=hash " + never + " -m001="},
		{[]any{"PEXPIREAT", "hh", "9999999999999"}, "op=change db=0 key=hh type=hash expires_ms=9999999999999"},
		{[]any{"RENAME", "hh", "h2"}, "op=set db=0 key=h2 type=hash expires_ms=9999999999999 omitted=elements\nop=del db=0 key=hh expires_ms=9999999999999"},
		{[]any{"MOVE", "h2", "3"}, "op=del db=0 key=h2 expires_ms=9999999999999\nop=set db=3 key=h2 type=hash expires_ms=9999999999999 omitted=elements"},
		{many("RPUSH", "ll", 200, 1), "whole"},
		{[]any{"LSET", "ll", "5", "new"}, "op=change db=0 key=ll type=list omitted=elements"},
		{[]any{"RPOP", "ll"}, "op=change db=0 key=ll type=list " + never + " omitted=elements"},
		{[]any{"LTRIM", "ll", "0", "1"}, "op=set db=0 key=ll type=list " + never + " +0=m000 +1=m001"},
		{[]any{"SET", "long", strings.Repeat("x", 2<<20)}, "op=set db=0 key=long type=string " + never + " omitted=value"},
		{[]any{"SWAPDB", "0", "3"}, "op=swap db=0 with=3"},
		{[]any{"EVAL", "redis.call('set', 'a', 1) redis.call('set', 'b', 1) redis.call('set', 'a', 2)", "0"}, "op=set db=0 key=a type=string value=2 " + never + "\nop=set db=0 key=b type=string value=1 " + never},
		{[]any{"FLUSHDB"}, "op=del db=0 key=a\nop=del db=0 key=b\nop=del db=0 key=h2 expires_ms=9999999999999"},
	} {
		if err := c.Do(t.Context(), step.cmd...).Err(); err != nil && err != redis.Nil && step.want != "" {
			t.Fatalf("%.60v: %v", step.cmd, err)
		}
		var got string
		got, id = feedEntries(t, c, "repld:log@*", id)
		for mark := "op=mark\n"; strings.HasPrefix(got, mark); {
			got = got[len(mark):]
		}
		if step.want == "whole" {
			if n := strings.Count(got, " +"); n < 200 || !strings.HasPrefix(got, "op=set") {
				t.Errorf("%.60v: told %.200s", step.cmd, got)
			}
			continue
		}
		if strings.TrimSuffix(got, "\n") != step.want {
			t.Errorf("%.60v:\n got %.300s\nwant %.300s", step.cmd, got, step.want)
		}
	}
	if err := c.Do(t.Context(), "FLUSHALL").Err(); err != nil {
		t.Fatal(err)
	}
	if got, _ := feedEntries(t, c, "repld:log:nothing", id); got != "op=flush db=0\n" {
		t.Errorf("FLUSHALL is told as %s", got)
	}
	if got, _ := feedEntries(t, c, "repld:log@*", id); strings.Count(got, "op=flush") != 16 {
		t.Errorf("FLUSHALL is told as %s", got)
	}
}

// A reader that polls repeatedly gets each change once and in order, with any COUNT, and
// transactions are not split.
func TestFeedResumes(t *testing.T) {
	_, b, path := startServerWithLog(t, Options{})
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: path})
	defer c.Close()
	const writes = 2000
	random := rand.New(rand.NewPCG(1, 2))
	for i := 0; i < writes; {
		_, err := c.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
			for range min(1+random.IntN(5), writes-i) {
				p.Set(t.Context(), fmt.Sprintf("k:%d", i), i, 0)
				i++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	id, next := "0", 0
	for next < writes {
		res, err := c.XRead(t.Context(), &redis.XReadArgs{Streams: []string{"repld:log:k:*", id}, Count: 1 + random.Int64N(20), Block: -1}).Result()
		if err != nil {
			t.Fatalf("after %s: %v", id, err)
		}
		for _, m := range res[0].Messages {
			if m.Values["value"] != strconv.Itoa(next) {
				t.Fatalf("behind %s comes %v, want %d", id, m.Values, next)
			}
			next++
			id = m.ID
		}
		if lsn, _, _ := strings.Cut(id, "-"); next < writes && random.IntN(4) == 0 {
			// A reader that stopped within a transaction gets the rest.
			first := res[0].Messages[0]
			if f, _, _ := strings.Cut(first.ID, "-"); f == lsn {
				id, next = first.ID, must(strconv.Atoi(first.Values["value"].(string)))+1
			}
		}
	}
	if n := b.log.Durable().LSN; n == 0 {
		t.Fatal("nothing was logged")
	}
}

func must(n int, err error) int {
	if err != nil {
		panic(err)
	}
	return n
}

func TestFeedWaits(t *testing.T) {
	s, b, path := startServerWithLog(t, Options{})
	reader, writer := dial(t, path), dial(t, path)
	early := func() {
		if s.Stats().Blocked > 0 {
			t.Error("the reader counts as blocked before $ has a place: it would miss what is written now")
		}
	}
	b.onChanges.Store(&early)
	reader.send(encode("XREAD", "BLOCK", "0", "STREAMS", "repld:log:cart:*", "$"))
	eventually(t, "the reader is blocked", func() bool { return s.Stats().Blocked == 1 })
	writer.do("SET other 1")
	writer.do("SET cart:1 new")
	if got := reader.reply(); !strings.Contains(got, "cart:1") || strings.Contains(got, "other") {
		t.Errorf("told %s", got)
	}
	// The read times out, but the ID advances because other keys were written.
	reader.send(encode("XREAD", "BLOCK", "1", "STREAMS", "repld:log:none", "1"))
	if got := reader.reply(); !strings.Contains(got, "mark") {
		t.Errorf("told %s", got)
	}
	if got := reader.do("XREAD BLOCK 1 STREAMS repld:log $"); strings.Contains(got, "mark") {
		t.Errorf("nothing was written, told %s", got)
	}
	// The session of a disconnected client is closed.
	reader.send(encode("XREAD", "BLOCK", "0", "STREAMS", "repld:log:none", "$"))
	eventually(t, "the reader is blocked", func() bool { return s.Stats().Blocked == 1 })
	_ = reader.conn.Close()
	eventually(t, "the reader is gone", func() bool { return !strings.Contains(writer.do("CLIENT LIST"), "cmd=xread") })
}

func TestFeedRefuses(t *testing.T) {
	_, b, path := startServerWithLog(t, Options{})
	p := dial(t, path)
	for _, line := range []string{
		"XADD repld:log * a b", "XRANGE repld:log - +", "XGROUP CREATE repld:log g $ MKSTREAM", "XREAD STREAMS repld:log other 0 0", "XREAD STREAMS repld:log x", "XREAD STREAMS repld:log@16 0",
		"XREAD COUNT x STREAMS repld:log 0", "XREAD STREAMS repld:log", "XREADGROUP GROUP g c STREAMS repld:log >", "XLEN repld:log:a",
	} {
		if got := p.do(line); !strings.HasPrefix(got, "-ERR") {
			t.Errorf("%s: %s", line, got)
		}
	}
	p.do("MULTI")
	if got := p.do("XREAD STREAMS repld:log 0"); !strings.HasPrefix(got, "-ERR") {
		t.Errorf("in a transaction: %s", got)
	}
	p.do("DISCARD")
	if got := p.do("XADD repld:logger 1-1 a b"); strings.HasPrefix(got, "-") {
		t.Errorf("another key: %s", got)
	}

	// Past the end of the log, a read waits for an ID of a later epoch, but fails for an ID of an
	// epoch that has ended. The active also refuses one of its own epoch.
	p.do("SET k 1")
	if got := p.do("XREAD STREAMS repld:log 100-" + strconv.Itoa(8<<32)); strings.HasPrefix(got, "-") {
		t.Errorf("ahead: %s", got)
	}
	expect(t, p.pipeline("XREAD STREAMS repld:log 100-"+strconv.Itoa(7<<32)), "-"+errForeignFeedID)
	if got := p.do("XREAD STREAMS repld:log 1-" + strconv.Itoa(6<<32)); !strings.HasPrefix(got, "-GIVENUP") {
		t.Errorf("of another history: %s", got)
	}
	for b.log.Start().LSN == 0 {
		p.args("SET", "k", strings.Repeat("x", 100<<10))
		if _, err := b.log.TruncateHead(b.log.Durable().LSN); err != nil {
			t.Fatal(err)
		}
	}
	begin := fmt.Sprintf("%d-%d", b.log.Start().LSN, 7<<32|(1<<32-1))
	if got := p.do("XREAD STREAMS repld:log 1-" + strconv.Itoa(7<<32)); !strings.HasPrefix(got, "-TRIMMED "+begin+" ") {
		t.Errorf("trimmed: %s, want one that names %s", got, begin)
	}
	if got := p.do("XREAD STREAMS repld:log " + begin); strings.HasPrefix(got, "-") {
		t.Errorf("from where it can go on: %s", got)
	}
}

// Inside a transaction, the position matches the state that is read. The feed after it has exactly
// the changes that the copy lacks.
func TestCopyThenFollow(t *testing.T) {
	_, _, path := startServerWithLog(t, Options{})
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: path})
	defer c.Close()
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(done)
		for i := 1; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			if err := c.Set(t.Context(), "n", i, 0).Err(); err != nil {
				done <- err
				return
			}
		}
	}()
	for round := range 200 {
		var position *redis.Cmd
		var n *redis.StringCmd
		fill := func(p redis.Pipeliner) error {
			position, n = p.Do(t.Context(), "REPLD.POSITION"), p.Get(t.Context(), "n")
			if round%2 == 1 {
				// Makes the transaction run under the sequencer lock.
				p.Set(t.Context(), "own", round, 0)
			}
			return nil
		}
		if _, err := c.TxPipelined(t.Context(), fill); err == redis.Nil {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		have := must(n.Int())
		res, err := c.XRead(t.Context(), &redis.XReadArgs{Streams: []string{"repld:log:n", position.Val().(string)}, Count: 1, Block: time.Minute}).Result()
		if err != nil {
			t.Fatal(err)
		}
		if m := res[0].Messages[0].Values; m["op"] != "mark" && m["value"] != strconv.Itoa(have+1) {
			t.Fatalf("the copy has %d at %v, then comes %v", have, position.Val(), m)
		}
	}
	close(stop)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A user sees only changes to keys that it may read.
func TestFeedACL(t *testing.T) {
	_, _, path := startServerWithLog(t, Options{ACL: readACL(t, "user shop on >s ~cart:* %W~drop:* %R~repld:log* +xread\n"+
		"user mute on >m ~* %R~repld:log* +get\nuser root on >r ~* +@all")})
	root, shop, mute := dial(t, path), dial(t, path), dial(t, path)
	root.do("AUTH root r")
	shop.do("AUTH shop s")
	mute.do("AUTH mute m")
	for _, key := range []string{"cart:1", "drop:1", "other"} {
		root.do("SET " + key + " secret-of-" + key)
	}
	if got := shop.do("XREAD STREAMS repld:log 0"); !strings.Contains(got, "secret-of-cart") || strings.Contains(got, "drop") || strings.Contains(got, "other") {
		t.Errorf("told %s", got)
	}
	if got := mute.do("XREAD STREAMS repld:log 0"); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("without XREAD: %s", got)
	}
}

// Many blocked readers cost a writer little, because they are woken periodically rather than for
// every record.
func TestFeedManyReaders(t *testing.T) {
	s, _, path := startServerWithLog(t, Options{})
	writer := dial(t, path)
	const readers = 200
	all := make([]*peer, readers)
	for i := range all {
		all[i] = dial(t, path)
		all[i].send(encode("XREAD", "BLOCK", "0", "STREAMS", "repld:log:last", "$"))
	}
	eventually(t, "all wait", func() bool { return s.Stats().Blocked == readers })
	for range 500 {
		writer.do("SET k v")
	}
	writer.do("SET last v")
	for _, p := range all {
		if got := p.reply(); !strings.Contains(got, "last") {
			t.Fatalf("told %s", got)
		}
	}
}
