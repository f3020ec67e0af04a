//go:build integration

package kv_test

import (
	"bytes"
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"repld/internal/base/slots"
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

const (
	workloadDatabases = 2
	workloadNames     = 4 // of results, scripts, users and so on
)

// workload makes random changes to the keys of one source.
type workload struct {
	*rand.Rand
	g    *testGroup
	name string
	keys []string // few, so that commands meet
	// sharesRows is set for the source whose libraries, users and settings are copied.
	sharesRows bool
	upload     *kv.Upload // in progress
	uploadKey  string
}

func newWorkload(r *rand.Rand, g *testGroup, name string, owned *slots.Set) *workload {
	w := &workload{Rand: r, g: g, name: name}
	for i := 0; len(w.keys) < 8; i++ {
		key := strings.TrimPrefix(strconv.Itoa(i), "0") // the first is empty
		if owned.Contains(slots.Of([]byte(key))) {
			w.keys = append(w.keys, key)
		}
	}
	return w
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (w *workload) key() string { return pick(w.Rand, w.keys...) }

func (w *workload) number(n int) string { return strconv.Itoa(w.IntN(n)) }

// step makes one change.
func (w *workload) step() {
	w.g.now = w.g.now.Add(time.Duration(1+w.IntN(20)) * time.Millisecond)
	switch n := w.IntN(100); {
	case n < 75:
		w.transaction()
	case n < 88:
		w.backgroundJob()
	case n < 96:
		w.g.write(w.changeKeylessRow)
	default:
		w.g.write(w.continueUpload)
	}
}

// transaction runs one or a few commands in one record.
func (w *workload) transaction() {
	w.g.write(func(x *kv.Txn) error {
		for range pick(w.Rand, 1, 1, 1, 4) {
			db, key := pick(w.Rand, 0, 0, 0, 1), w.key()
			w.g.execute(x, db, w.command(key, strings.Trim(w.g.execute(x, db, "type", key), "+\r\n"))...)
		}
		return nil
	})
}

// command returns a command that suits the type of a key.
func (w *workload) command(key, typ string) []string {
	if typ == "none" {
		typ = pick(w.Rand, "string", "hash", "list", "set", "zset", "stream", "stream")
	} else if w.IntN(7) == 0 {
		return w.keyCommand(key)
	}
	return map[string]func(string) []string{
		"string": w.stringCommand, "hash": w.hashCommand, "list": w.listCommand,
		"set": w.setCommand, "zset": w.zsetCommand, "stream": w.streamCommand,
	}[typ](key)
}

func (w *workload) keyCommand(key string) []string {
	return pick(w.Rand, [][]string{
		{"del", key},
		{"rename", key, w.key()},
		{"rename", key, w.key()},
		{"copy", key, w.key(), "db", w.number(workloadDatabases), "replace"},
		{"move", key, w.number(workloadDatabases)},
		{"pexpire", key, w.number(3000)},
		{"persist", key},
		{"set", key, w.number(100)},
	}...)
}

// member returns one of few members. Four of them do not fit into a packed collection.
func (w *workload) member() string {
	n := w.number(8)
	if n == "7" && w.IntN(4) == 0 {
		return strings.Repeat("m", layout.MaxShortMember) + w.number(3)
	}
	return n + strings.Repeat("m", 300)
}

// members returns what each makes of some members. Sometimes they are enough for a count index.
func (w *workload) members(each func(member string) []string) (args []string) {
	if w.IntN(25) == 0 {
		for i := range 140 {
			args = append(args, each(strconv.Itoa(i))...)
		}
	}
	for range 1 + w.IntN(5) {
		args = append(args, each(w.member())...)
	}
	return args
}

func alone(member string) []string { return []string{member} }

func (w *workload) stringCommand(key string) []string {
	return pick(w.Rand, [][]string{
		{"set", key, w.number(100), "px", strconv.Itoa(1 + w.IntN(3000))},
		{"append", key, w.number(100)},
		{"setrange", key, w.number(40_000), w.number(100)},
		{"del", key},
	}...)
}

func (w *workload) hashCommand(key string) []string {
	return pick(w.Rand, [][]string{
		slices.Concat([]string{"hset", key}, w.members(func(m string) []string { return []string{m, w.number(100)} })),
		slices.Concat([]string{"hdel", key}, w.members(alone)),
		{"hpexpire", key, w.number(2000), "fields", "2", w.member(), w.member()},
	}...)
}

func (w *workload) listCommand(key string) []string {
	return pick(w.Rand, [][]string{
		slices.Concat([]string{pick(w.Rand, "lpush", "rpush"), key}, w.members(alone)),
		slices.Concat([]string{"rpush", key}, w.members(alone)),
		{"lpop", key, w.number(4)},
		{"linsert", key, "before", w.member(), w.member()},
		{"lmove", key, w.key(), "left", "right"},
		{"ltrim", key, w.number(8), "-1"},
	}...)
}

func (w *workload) setCommand(key string) []string {
	return pick(w.Rand, [][]string{
		slices.Concat([]string{pick(w.Rand, "sadd", "sadd", "srem"), key}, w.members(alone)),
		{"smove", key, w.key(), w.member()},
	}...)
}

func (w *workload) zsetCommand(key string) []string {
	add := slices.Concat([]string{"zadd", key}, w.members(func(m string) []string { return []string{w.number(100), m} }))
	return pick(w.Rand, add, add, []string{"zrem", key, w.member()}, []string{"zremrangebyrank", key, w.number(3), w.number(12)})
}

func (w *workload) streamCommand(key string) []string {
	group, consumer := pick(w.Rand, "", "g"), pick(w.Rand, "c", "d")
	add, read := []string{"xadd", key, "*", "f", w.number(100)}, []string{"xreadgroup", "group", group, consumer, "count", "2", "streams", key, ">"}
	create := []string{"xgroup", "create", key, group, "0", "mkstream"}
	return pick(w.Rand, add, add, add, add, add, read, read, read, create, create,
		[]string{"xgroup", "destroy", key, group},
		[]string{"xgroup", "delconsumer", key, group, consumer},
		[]string{"xautoclaim", key, group, consumer, "0", "0", "count", "2"},
		[]string{"xtrim", key, "maxlen", w.number(5)})
}

func (w *workload) backgroundJob() {
	g := w.g
	switch g.apply(); w.IntN(4) {
	case 0:
		g.sweepGarbage()
	case 1:
		g.sweepRemoved(1 + w.IntN(10))
	case 2:
		g.write(func(x *kv.Txn) error { _, err := x.DeleteIfExpired([]byte(w.key())); return err })
	default:
		due, err := g.q.ExpiringHashes(g.now, 1)
		g.must(err)
		for _, hash := range due {
			g.write(func(x *kv.Txn) error {
				_, err := collection.RemoveExpiredFields(x, hash, new(collection.FieldCursor), 2)
				return err
			})
		}
	}
}

// keylessName returns the name of a result or a script of this source.
func (w *workload) keylessName(i int) []byte { return fmt.Appendf(nil, "%s-%d", w.name, i) }

func (w *workload) changeKeylessRow(x *kv.Txn) error {
	name, own, value := w.number(workloadNames), w.keylessName(w.IntN(workloadNames)), w.number(100)
	changes := []func() error{
		func() error {
			return x.PutIdempotentResult(own, kv.Result{ExpireAt: w.g.now.UnixMilli(), Reply: []byte(value)})
		},
		func() error { return x.SaveReply(kv.ReplyID{Request: 1}, []byte(value), 1, time.Minute) },
		func() error { return x.StoreScript(sha1.Sum(own), own) },
		func() error { return x.StoreSetting("own"+name, value) },
	}
	if w.sharesRows {
		changes = append(changes,
			func() error { return x.SetLibrary(name, []byte(value), []string{name + value}) },
			func() error { return x.DeleteLibrary(name) },
			func() error { return x.StoreUser(name, value) },
			func() error { return x.DeleteUser(name) },
			func() error { return x.StoreSetting("shared"+name, value) },
			func() error { return x.DropSetting("shared" + name) })
	}
	return pick(w.Rand, changes...)()
}

// continueUpload writes the chunks of a string, or gives them their key in a later call.
func (w *workload) continueUpload(x *kv.Txn) error {
	u := w.upload
	if u == nil {
		w.uploadKey = w.key()
		w.upload = kv.NewUpload([]byte(w.uploadKey), bytes.Repeat([]byte(w.number(10)), 10_000))
		return x.UploadNextPart(w.upload)
	}
	w.upload = nil
	x.AttachUpload(u)
	return x.Set([]byte(w.uploadKey), u.Value(), 0)
}

// changeDatabases flushes or swaps databases.
func (w *workload) changeDatabases() {
	command := pick(w.Rand, []string{"flushall"}, []string{"flushdb"}, []string{"swapdb", "0", "1"})
	w.g.write(func(x *kv.Txn) error {
		w.g.execute(x, w.IntN(workloadDatabases), command...)
		return nil
	})
}

// contents returns what commands show of a key.
func (g *testGroup) contents(db int, key string) string {
	typ := g.read(db, "type", key)
	reads := map[string][][]string{
		"string": {{"get", key}},
		"hash":   {{"hgetall", key}, {"hlen", key}, {"hpexpiretime", key, "fields", "1", "0" + strings.Repeat("m", 300)}},
		"list":   {{"lrange", key, "0", "-1"}, {"lindex", key, "50"}},
		"set":    {{"smembers", key}, {"scard", key}},
		"zset":   {{"zrange", key, "0", "-1", "withscores"}, {"zrank", key, "50"}},
		"stream": {{"xinfo", "stream", key, "full", "count", "0"}},
	}[strings.Trim(typ, "+\r\n")]
	text := typ + g.read(db, "pexpiretime", key)
	for _, args := range reads {
		text += g.read(db, args...)
	}
	return text
}
