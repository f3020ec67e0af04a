//go:build integration && !race

// With the race detector, Pebble copies the keys of randomly chosen iterators to check its
// invariants, so these tests would measure its allocations.

package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"maps"
	"math"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"weak"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
	"repld/wal"
)

// largestCalls maps arguments to the commands that take the most memory with them. Every command on
// data must be listed. The keys are those of [fillLargeKeys].
var largestCalls = map[string]string{
	"": "dbsize randomkey flushdb flushall function|list function|dump function|flush " +
		"function|stats script|flush",
	"ANY": "del unlink exists type touch ttl pttl expiretime pexpiretime persist dump " +
		"object|encoding object|refcount object|freq object|idletime memory|usage debug|object",
	"ANY 9999999999999": "expire pexpire expireat pexpireat",
	"ANY new":           "rename renamenx copy",
	"ANY 1":             "move",
	"0 1":               "swapdb",
	"*":                 "keys",
	"0":                 "scan",
	"- +":               "kv.range",
	"new 0 COMPRESSED":  "restore",

	"str":             "get getdel getex strlen digest incr decr increx bitcount pfadd pfcount pfmerge",
	"str 1":           "setnx getset mset msetnx append incrby decrby incrbyfloat delifeq getbit bitpos",
	"str 1 1":         "setex psetex setrange setbit",
	"str 0 -1":        "getrange substr",
	"str v GET":       "set",
	"1 str v":         "msetex",
	"str IFEQ v":      "delex",
	"str str str":     "mget",
	"str none":        "lcs",
	"text text":       "lcs",
	"str GET u8 0":    "bitfield bitfield_ro",
	"ONE new str str": "bitop",

	"list":                      "llen",
	"list 99999":                "lpop rpop lpush rpush lpushx rpushx lpos blpop brpop",
	"list 0":                    "lindex",
	"list 0 -1":                 "lrange lset lrem",
	"list 1 1":                  "ltrim",
	"list BEFORE 1 v":           "linsert",
	"list new":                  "rpoplpush",
	"list new 0":                "brpoplpush",
	"list new LEFT LEFT":        "lmove",
	"list new LEFT LEFT 0":      "blmove",
	"1 list LEFT COUNT 99999":   "lmpop",
	"0 1 list LEFT COUNT 99999": "blmpop",
	"list ALPHA LIMIT 0 0":      "sort sort_ro",
	"set ALPHA STORE new":       "sort",

	"hash":                       "hlen hkeys hvals hgetall",
	"hash f":                     "hget hmget hdel hstrlen hexists",
	"hash f 1":                   "hset hsetnx hmset hincrby hincrbyfloat",
	"hash 0 COUNT 99999":         "hscan",
	"hash 99999 WITHVALUES":      "hrandfield",
	"hash FIELDS 1 f":            "httl hpttl hexpiretime hpexpiretime hpersist hgetex hgetdel",
	"hash FIELDS 1 f v":          "hsetex",
	"hash 9999999999 FIELDS 1 f": "hexpire hpexpire hexpireat hpexpireat",

	"set":               "scard smembers sinter sdiff",
	"set 99999":         "sadd srem sismember smismember spop srandmember sunion",
	"set new 1":         "smove",
	"new set":           "sinterstore sunionstore sdiffstore",
	"2 set set":         "sintercard",
	"set 0 COUNT 99999": "sscan",

	"zset":                                "zcard",
	"zset 99999":                          "zpopmin zpopmax bzpopmin bzpopmax zrandmember",
	"zset m":                              "zrem zscore zmscore zrank zrevrank geohash geopos",
	"zset 1 m":                            "zadd zincrby geodist",
	"zset 1 -1":                           "zrange zrevrange zremrangebyrank",
	"zset 0 inf":                          "zrangebyscore zcount zremrangebyscore",
	"zset inf 0":                          "zrevrangebyscore",
	"zset - +":                            "zrangebylex zlexcount zremrangebylex",
	"zset + -":                            "zrevrangebylex",
	"1 zset":                              "zunion zinter zdiff zintercard",
	"new 1 zset":                          "zunionstore zinterstore zdiffstore",
	"new zset 0 -1":                       "zrangestore",
	"zset 0 COUNT 99999":                  "zscan",
	"1 zset MIN COUNT 99999":              "zmpop",
	"0 1 zset MIN COUNT 99999":            "bzmpop",
	"zset 1 1 m":                          "geoadd",
	"zset 1 1 9 km":                       "georadius georadius_ro",
	"zset m 9 km":                         "georadiusbymember georadiusbymember_ro",
	"zset FROMMEMBER m BYRADIUS 9 km":     "geosearch",
	"new zset FROMMEMBER m BYRADIUS 9 km": "geosearchstore",

	"stream":                     "xlen xinfo|groups",
	"stream * f v":               "xadd",
	"stream - +":                 "xrange",
	"stream + -":                 "xrevrange",
	"stream 1":                   "xdel",
	"stream 99999":               "xsetid",
	"stream IDS 1 1":             "xdelex",
	"stream MAXLEN 1":            "xtrim",
	"stream FULL COUNT 0":        "xinfo|stream",
	"stream new 0":               "xgroup|create",
	"stream g":                   "xgroup|destroy xinfo|consumers",
	"stream g 1":                 "xack xgroup|setid",
	"stream g c":                 "xgroup|createconsumer xgroup|delconsumer",
	"stream g IDS 1 1":           "xackdel",
	"stream g FAIL IDS 1 1":      "xnack",
	"stream g - + 99999":         "xpending",
	"stream g d 0 1":             "xclaim",
	"stream g d 0 0 COUNT 99999": "xautoclaim",
	"STREAMS stream 0":           "xread",
	"GROUP g c STREAMS stream 0": "xreadgroup",

	"doc": "json.get json.resp json.del",
	"doc $..*": "json.get json.resp json.type json.strlen json.arrlen json.objlen json.objkeys json.del " +
		"json.forget json.clear json.toggle json.arrpop json.debug|memory",
	"doc $..* 1":          "json.set json.merge json.arrappend json.arrindex json.numincrby json.nummultby json.numpowby",
	"doc $..* 0 1":        "json.arrinsert json.arrtrim",
	`doc $..* "x"`:        "json.strappend",
	"doc doc doc $":       "json.mget",
	"doc $.b 1 doc $.c 1": "json.mset",

	"return#redis.call('lrange','list',0,-1) 0": "eval eval_ro",
}

// unmeasuredCommands run other commands, or handle nothing larger than a script's source.
const unmeasuredCommands = "evalsha evalsha_ro fcall fcall_ro script|load script|exists " +
	"script|show function|load function|delete function|restore repld.once repld.receipt " +
	"repld.lastids repld.position"

const largeKeyBytes = 2 * mib

var keyOfEachType = strings.Fields("str list hash set zset stream doc")

// fillLargeKeys writes a key of each type, with elements of the given size.
func fillLargeKeys(t *testing.T, p *peer, size int) {
	write := func(args ...string) {
		p.resetDeadline()
		if reply := p.args(args...); strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: %s", args[0], reply)
		}
	}
	for i := 1; i <= largeKeyBytes/size; i++ {
		element := strconv.Itoa(i) + strings.Repeat("x", size)
		write("RPUSH", "list", element)
		write("HSET", "hash", element, "v", "f", element)
		write("SADD", "set", element)
		write("GEOADD", "zset", "1", "1", element)
		write("XADD", "stream", strconv.Itoa(i), "f", element)
	}
	write("GEOADD", "zset", "1.001", "1", "m")
	write("SET", "str", strings.Repeat("x", largeKeyBytes))
	write("CONFIG", "SET", "json-enabled", "yes")
	write("JSON.SET", "doc", "$", `{"a":[`+strings.Repeat(`1,"\n`+strings.Repeat("x", size)+`",`, largeKeyBytes/size)+"true]}")
	write("SET", "text", strings.Repeat("x", 3000))
	write("XGROUP", "CREATE", "stream", "g", "0")
	write("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
}

// compressedDump returns a short payload for RESTORE of a string of about largeKeyBytes.
func compressedDump() string {
	const repeats = largeKeyBytes / 264
	lzf := "\x00x" + strings.Repeat("\xe0\xff\x00", repeats)
	b := binary.BigEndian.AppendUint32([]byte{0, 0xc3, 0x80}, uint32(len(lzf)))
	b = binary.BigEndian.AppendUint32(append(b, 0x80), 1+264*repeats)
	b = append(append(b, lzf...), 9, 0)
	sum := ^crc64.Update(math.MaxUint64, crc64.MakeTable(0x95ac9329ac4bc9b5), b)
	return string(binary.LittleEndian.AppendUint64(b, sum))
}

// allocationMeter compares what a command allocates with what it has been granted before.
type allocationMeter struct {
	limit   int // of each grant
	start   int
	granted int
	excess  int
}

const (
	// garbageFactor allows for the former buffers of a slice that grows.
	garbageFactor = 5
	// maxUnaskedBytes is what any command may allocate without asking.
	maxUnaskedBytes = largeKeyBytes / 4
)

var errNotGranted = errors.New("not granted")

func allocatedBytes() int {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.TotalAlloc)
}

func (m *allocationMeter) observe() {
	m.excess = max(m.excess, allocatedBytes()-m.start-garbageFactor*m.granted)
}

// newCharge returns a function that is called with the size to which one use of memory grows.
func (m *allocationMeter) newCharge() func(bytes int) error {
	has := 0
	return func(bytes int) error {
		if bytes > m.limit {
			return errNotGranted
		}
		if bytes > has {
			m.observe()
			bytes += bytes / 8 // observing is slow
			m.granted += bytes - has
			has = bytes
		}
		return nil
	}
}

// unaskedBytes executes a command with grants of up to limit bytes, and discards its effects. It
// returns by how much the allocations were ahead of the grants, and the start of the reply.
func unaskedBytes(s *Session, cmd *commands.Command, args [][]byte, limit int) (int, string) {
	state := s.srv.opts.Backend.(*fakeBackend)
	state.startSequencer() // without the buffers of earlier commands
	state.mu.Lock()
	defer state.mu.Unlock()
	now := time.Now()
	txn := state.mu.seq.Begin(now)
	defer txn.Abort()
	defer s.reads.close()
	m := allocationMeter{limit: limit}
	c := &commands.Call{
		W: resp.NewWriter(64 * mib), Shared: &s.srv.shared, Host: commandHost{s},
		Cmd: cmd, Args: args, View: txn, Txn: txn, Now: now, NowMs: now.UnixMilli(),
		InExec: true, ReserveMemory: m.newCharge(),
	}
	output := m.newCharge()
	c.W.SetGate(func(bytes int) bool { return output(bytes) == nil })
	txn.LimitMemory(m.newCharge())
	read, loaded := m.newCharge(), false
	txn.LimitReads(func(bytes int) error {
		if !loaded {
			loaded = true
			m.start += bytes / 2 // only a row that Pebble has loaded has a known size
		}
		return read(bytes)
	})
	m.start = allocatedBytes()
	err := cmd.Do(c)
	m.observe()
	if err != nil && !errors.Is(err, commands.ErrReplied) {
		return m.excess, "-" + err.Error()
	}
	return m.excess, fmt.Sprintf("%.80s", c.W.Bytes())
}

// rejectedValue matches the errors of a valid call, which show that it has reached its key.
var rejectedValue = regexp.MustCompile(`not an? (valid )?(integer|float|HyperLogLog)|LFU`)

func checkAsksFirst(t *testing.T, s *Session, line string) {
	args := bytes.Fields([]byte(line))
	if last := len(args) - 1; string(args[last]) == "COMPRESSED" {
		args[last] = []byte(compressedDump())
	}
	cmd, _ := s.srv.shared.Table.Lookup(args)
	if cmd == nil || !cmd.ArityOK(len(args)) {
		t.Errorf("%s is not a valid call", line)
		return
	}
	for _, limit := range []int{math.MaxInt, smallWork} {
		// Cold caches and other goroutines allocate too, but not every time.
		unasked, reply := math.MaxInt, ""
		for try := 0; try < 5 && unasked > maxUnaskedBytes; try++ {
			unasked, reply = unaskedBytes(s, cmd, args, limit)
		}
		if unasked > maxUnaskedBytes {
			t.Errorf("%s allocates %d bytes without asking (refused: %t); see Call.Reserve",
				line, unasked, limit == smallWork)
		}
		if limit > smallWork && strings.HasPrefix(reply, "-") && !rejectedValue.MatchString(reply) {
			t.Errorf("%s: %s", line, reply)
		}
	}
}

// R29: each command on data asks for memory before it builds a large value or reply, and stops if
// it is refused.
func TestEveryCommandAsksForMemoryFirst(t *testing.T) {
	listed := strings.Fields(unmeasuredCommands)
	lines := map[string]bool{}
	for args, names := range largestCalls {
		for name := range strings.FieldsSeq(names) {
			listed = append(listed, name)
			line := strings.ReplaceAll(name, "|", " ") + " " + args
			for _, key := range keyOfEachType {
				lines[strings.Replace(line, "ANY", key, 1)] = true
			}
		}
	}
	for _, size := range []int{4000, 50_000, mib} {
		t.Run(fmt.Sprint("elements of ", size), func(t *testing.T) {
			srv, path := startServer(t, Options{Backend: newFake(t)})
			srv.shared.Table.Each(func(cmd *commands.Command) {
				if cmd.Has(commands.Read|commands.Write) && !slices.Contains(listed, cmd.Full) {
					t.Errorf("add %s to largestCalls", cmd.Full)
				}
			})
			fillLargeKeys(t, dial(t, path), size)
			s := newSession(srv, 0, "", "", false)
			for _, line := range slices.Sorted(maps.Keys(lines)) {
				checkAsksFirst(t, s, line)
			}
		})
	}
}

// R29: the state does not keep the request of a large string that it has stored.
func TestStoredUploadIsFreed(t *testing.T) {
	f := newFake(t)
	f.mu.Lock()
	defer f.mu.Unlock()
	u := kv.NewUpload([]byte("k"), make([]byte, kv.LargeStringBytes))
	value := weak.Make(&u.Value()[0])
	for lsn, stored := wal.LSN(1), false; !stored; lsn++ {
		txn := f.mu.seq.Begin(time.Now())
		var err error
		if stored = u.Remaining() == 0; stored {
			txn.AttachUpload(u)
			err = txn.Set([]byte("k"), u.Value(), 0)
		} else {
			err = txn.UploadNextPart(u)
		}
		if err != nil || txn.Effects() == nil {
			t.Fatalf("record %d: %v", lsn, err)
		}
		txn.Commit(lsn)
	}
	runtime.GC()
	if value.Value() != nil {
		t.Error("the value is still in memory")
	}
}
