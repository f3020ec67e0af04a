//go:build integration

package server

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"repld/internal/redis/commands"
	"repld/test/support/difftest"
	"repld/test/support/seed"
)

// aclRedis queries the permissions of a user on a real redis-server.
type aclRedis struct{ *peer }

// may reports whether Redis lets user execute a command. ok is false if Redis does not know the
// command.
func (r aclRedis) may(user string, args []string) (yes, ok bool) {
	got := r.args(append([]string{"ACL", "DRYRUN", user}, args...)...)
	refused := strings.Contains(got, "no permissions")
	return got == "+OK", got == "+OK" || refused
}

// TestACLLikeRedis compares the effect of random rules with a real redis-server. It covers all
// commands that both have, matching and non-matching keys, and channels.
func TestACLLikeRedis(t *testing.T) {
	conn, err := difftest.Redis(t)()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	redis, seed := aclRedis{peerOf(t, conn)}, seed.Seed(t)
	r, table := rand.New(rand.NewPCG(seed, 0)), allCommands()

	var list [][]string
	var names []string
	table.Each(func(c *commands.Command) {
		if strings.HasPrefix(c.Name, "repld.") || strings.HasPrefix(c.Name, "kv.") || c.Has(commands.NoAuth) {
			return
		}
		if redis.args("ACL", "SETUSER", "known", "+"+c.Full) != "+OK" {
			return // added in a later Redis version
		}
		names = append(names, c.Full)
		words := strings.Split(c.Full, "|")
		least := max(c.Arity, -c.Arity)
		for _, key := range []string{"a", "x:1", "b"} {
			args := append([]string(nil), words...)
			for len(args) < least {
				args = append(args, key)
			}
			list = append(list, args)
			if c.Arity < 0 && c.Keys.Last < 0 {
				list = append(list, append(append([]string(nil), args...), strings.Split("a x:1"[:min(5, 5*c.Keys.Step)], " ")...))
			}
		}
	})
	list = append(list, strings.Fields("set a 1 get"), strings.Fields("set x:1 1 EX 10 GET"), strings.Fields("set a get"), strings.Fields("copy a x:1"), strings.Fields("copy x:1 a"), strings.Fields("rename a x:1"))
	pick := func(from string) string {
		all := strings.Fields(from)
		return all[r.IntN(len(all))]
	}
	judged := 0
	for i := range 60 {
		name := "u" + strconv.Itoa(i)
		rules := []string{pick("allcommands +@all nocommands +@read")}
		for range r.IntN(6) {
			if r.IntN(5) < 3 {
				rules = append(rules, pick("+@ +@ -@")+pick("read write keyspace string connection transaction dangerous admin fast slow all"))
			} else {
				rules = append(rules, pick("+ -")+names[r.IntN(len(names))])
			}
		}
		for range r.IntN(3) {
			rules = append(rules, pick("~a* ~x:* %R~* %W~* %R~a* %W~a* %W~x:* %RW~b ~[a-b] ~? resetkeys ~\\a*"))
		}
		rules = append(rules, pick("resetchannels &news.* &n? allchannels"))
		if got := redis.args(append([]string{"ACL", "SETUSER", name, "reset", "on", ">pw", "resetchannels"}, rules...)...); got != "+OK" {
			t.Fatalf("seed %d: redis refuses %q: %s", seed, rules, got)
		}
		u := readACL(t, "user "+name+" on >pw "+strings.Join(rules, " ")).Users[name]
		for _, args := range list {
			asked := args
			if args[0] == "pfmerge" && len(args) == 2 {
				// Redis 7.0 checks no key if there is no source.
				asked = []string{"pfmerge", args[1], args[1]}
			}
			want, known := redis.may(name, asked)
			if !known {
				continue
			}
			raw := make([][]byte, len(args))
			for i, a := range args {
				raw[i] = []byte(a)
			}
			cmd, _ := table.Lookup(raw)
			if judged++; (u.DenyReason(table, cmd, raw) == "") != want {
				t.Errorf("seed %d: %q: %q: redis says %v", seed, rules, args, want)
			}
		}
		if redis.args("ACL", "SETUSER", name, "+@all") != "+OK" {
			t.Fatal("ACL SETUSER")
		}
		for _, channel := range []string{"news.x", "news.*", "n1", "n?", "*", "other"} {
			for verb, pattern := range map[string]bool{"SUBSCRIBE": false, "PUBLISH": false, "PSUBSCRIBE": true} {
				args := []string{verb, channel}
				if verb == "PUBLISH" {
					args = append(args, "text")
				}
				if want, known := redis.may(name, args); !known || u.MayAccessChannel([]byte(channel), pattern) != want {
					t.Errorf("seed %d: %q: %q: redis says %v", seed, rules, args, want)
				}
			}
		}
	}
	if judged < 1000 {
		t.Errorf("only %d verdicts", judged)
	}
}
