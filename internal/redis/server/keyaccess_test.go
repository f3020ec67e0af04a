//go:build integration

package server

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/kv/layout"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
	"repld/wal"
)

// accessFixture has keys of each type. Some keys and groups are named like options.
var accessFixture = []string{
	"SET str 1", "SET get 2", "RPUSH list 1 2", "RPUSH by 3", "SADD set 1 2", "SADD limit 2",
	"GEOADD zset 1 1 1", "GEOADD store 1 1 2", "ZADD storedist 1 1", "HSET hash 1 2", "PFADD hll 1",
	"XADD stream 1 1 2", "XADD streams 1 1 3", "JSON.SET doc $ [1,2]",
}

// accessPhrases are what random command lines are made of. K is any key.
var accessPhrases = strings.Split("K,K,K,K,K K,1,1,0,2,-1,0 -1,1 K,2 K K,- +,left,min,and,replace,"+
	"store K,storedist K,by K,get K,limit 0 1,count 1,fields 1 1,weights 1 1,streams K 0,db 1", ",")

// accessGrammars replace them for the commands whose keys are among options. The first phrase
// begins the line, the second ends it.
var accessGrammars = map[string][]string{
	"georadius":         {"K 1 1 9 km", "", "store K", "storedist K", "count 1", "asc"},
	"georadiusbymember": {"K 1 9 km", "", "store K", "storedist K", "count 1", "asc"},
	"geosearchstore":    {"K K fromlonlat 1 1 byradius 9 km", "", "storedist", "store K", "asc"},
	"json.mget":         {"K", "$", "K"},
	"json.mset":         {"", "", "K $ 1", "doc $ 1"},
	"sort":              {"K", "", "store K", "by K", "get K", "limit 0 1", "alpha"},
	"xread":             {"", "streams K 0", "count 1", "block 1"},
	"xreadgroup":        {"", "streams K >", "group streams K", "count 1", "noack"},
}

func randomLine(r *rand.Rand, cmd *commands.Command, keys []string) (args [][]byte) {
	begin, end, phrases := "K", "", accessPhrases
	if g := accessGrammars[cmd.Full]; g != nil {
		begin, end, phrases = g[0], g[1], g[2:]
	} else if r.IntN(3) == 0 {
		begin = ""
	}
	line := strings.ReplaceAll(cmd.Full, "|", " ") + " " + begin
	for range r.IntN(5) {
		line += " " + phrases[r.IntN(len(phrases))]
	}
	for _, word := range strings.Fields(line + " " + end) {
		if word == "K" {
			word = keys[r.IntN(len(keys))]
		}
		args = append(args, []byte(word))
	}
	return args
}

// dryRun executes a command as if some keys did not exist, and discards its effects.
func dryRun(t *testing.T, s *Session, now time.Time, args [][]byte, without []string) (reply string, written []string) {
	t.Helper()
	state := s.srv.opts.Backend.(*fakeBackend)
	state.mu.Lock()
	defer state.mu.Unlock()
	txn := state.mu.seq.Begin(now)
	defer txn.Abort()
	for _, key := range without {
		if _, err := txn.Delete([]byte(key)); err != nil {
			t.Fatal(err)
		}
	}
	c := &commands.Call{W: resp.NewWriter(1 << 20), Shared: &s.srv.shared, Host: commandHost{s}, Args: args,
		View: txn, Txn: txn, Now: now, NowMs: now.UnixMilli(), InExec: true}
	c.Cmd, _ = c.Shared.Table.Lookup(args)
	if err := c.Cmd.Do(c); err != nil && !errors.Is(err, commands.ErrReplied) {
		return "-" + err.Error(), nil
	}
	if effects := txn.Effects(); effects != nil {
		err := layout.WalkEffects(wal.Record{Kind: txn.RecordKind(), Payload: effects}, func(e layout.Effect) error {
			if e.Key != nil && (e.Row == layout.RowKey || e.Row == layout.RowCollection) {
				written = append(written, string(e.Key))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return string(c.W.Bytes()), written
}

// For random command lines, the ACL check sees every key that the command touches: the command
// writes no other key, and its reply is the same when all other keys are gone.
func TestACLSeesEveryTouchedKey(t *testing.T) {
	srv, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.do("CONFIG SET json-enabled yes")
	var keys []string
	for _, line := range accessFixture {
		p.do(line)
		keys = append(keys, strings.Fields(line)[1])
	}
	expect(t, p.pipeline("XGROUP CREATE stream streams 0", "XGROUP CREATE streams streams 0"), "+OK", "+OK")
	// These commands act on a whole database. For scripts and REPLD.*, the inner commands are
	// checked.
	whole := strings.Fields("keys scan randomkey dbsize kv.range flushall flushdb swapdb debug")
	s, now, valid := newSession(srv, 0, "", "", false), time.Now(), 0
	srv.shared.Table.Each(func(cmd *commands.Command) {
		if !cmd.Has(commands.Read|commands.Write) || cmd.Group == "scripting" || cmd.Group == "repld" ||
			slices.Contains(whole, strings.Split(cmd.Full, "|")[0]) {
			return
		}
		random := cmd.Name == "spop" || strings.Contains(cmd.Name, "rand")
		r := rand.New(rand.NewPCG(1, 2))
		for range 500 {
			args := randomLine(r, cmd, keys)
			if !cmd.ArityOK(len(args)) {
				continue
			}
			seen := map[string]bool{}
			if !cmd.EachKey(args, func(i int, _ commands.KeyAccess) bool { seen[string(args[i])] = true; return true }) {
				clear(seen) // the check lets such a line pass
			}
			isSeen := func(key string) bool { return seen[key] }
			reply, written := dryRun(t, s, now, args, nil)
			if unseen := slices.DeleteFunc(written, isSeen); len(unseen) > 0 {
				t.Errorf("%q writes %q, which the check did not see", args, unseen)
				return
			}
			alone, _ := dryRun(t, s, now, args, slices.DeleteFunc(slices.Clone(keys), isSeen))
			if alone != reply && !random {
				t.Errorf("%q answers %q, but %q without the keys that the check did not see", args, reply, alone)
				return
			}
			if reply[0] != '-' {
				valid++
			}
		}
	})
	if t.Logf("%d valid lines", valid); valid < 5000 {
		t.Error("too few of the lines are valid")
	}
}
