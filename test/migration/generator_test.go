//go:build e2e

package migration

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// maxVariants limits the variants of one command. If it has more, a fixed sample is sent.
const maxVariants = 300

// docs is an entry of COMMAND DOCS: a command, or one of its arguments.
type docs map[any]any

func (d docs) text(field string) string { s, _ := d[field].(string); return s }

func (d docs) has(flag string) bool {
	flags, _ := d["flags"].([]any)
	return slices.Contains(flags, any(flag))
}

func (d docs) arguments() (list []docs) {
	all, _ := d["arguments"].([]any)
	for _, a := range all {
		list = append(list, a.(map[any]any))
	}
	return list
}

func (d docs) tokens() (list []string) {
	if token := d.text("token"); token != "" {
		list = append(list, token)
	}
	for _, a := range d.arguments() {
		list = append(list, a.tokens()...)
	}
	return list
}

type writeCommand struct {
	docs
	name   string // such as xgroup|create
	blocks bool
}

// tokens returns the words that accepted variants must cover.
func (c writeCommand) tokens() []string {
	return append(c.docs.tokens(), strings.Split(c.name, "|")...)
}

// isGlobal reports whether the command can undo the effects of others.
func (c writeCommand) isGlobal() bool {
	return c.text("group") == "server" || c.text("group") == "scripting"
}

func (c writeCommand) batchSize() int {
	if c.isGlobal() {
		return 1
	}
	return maxVariants
}

// keyState says which keys of a variant exist before it runs.
type keyState string

const (
	sourcesExist keyState = "sources"
	allHaveTTLs  keyState = "volatile"
	noneExists   keyState = "missing"
)

// variant is one invocation. Its keys are placeholders that begin with sourceKey or targetKey.
type variant struct {
	words []string
	state keyState
}

const sourceKey, targetKey = "<source>", "<target>"

const generatedLibrary = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"

// generator derives commands from the COMMAND DOCS of a server, and sends them to it.
type generator struct {
	t                  *testing.T
	server             *server
	dump, functionDump string
	sent               int
}

func newGenerator(t *testing.T, s *server) *generator {
	s.RPush(t.Context(), "dumped", "a", "b")
	s.FunctionLoad(t.Context(), strings.NewReplacer("lib", "dumped", "one", "two").Replace(generatedLibrary))
	return &generator{t: t, server: s, dump: s.Dump(t.Context(), "dumped").Val(), functionDump: s.FunctionDump(t.Context()).Val()}
}

// writeCommands returns the supported write commands, the global ones first.
func (g *generator) writeCommands() []writeCommand {
	ctx := g.t.Context()
	names, err := g.server.CommandList(ctx, &redis.FilterBy{ACLCat: "write"}).Result()
	if err != nil || len(names) == 0 {
		g.t.Fatalf("no write commands: %v", err)
	}
	blocking := g.server.CommandList(ctx, &redis.FilterBy{ACLCat: "blocking"}).Val()
	var global, others []writeCommand
	for _, name := range slices.Sorted(slices.Values(names)) {
		if isUnsupported(g.t, name) {
			continue
		}
		reply, err := g.server.Do(ctx, "COMMAND", "DOCS", name).Result()
		if err != nil {
			g.t.Fatal(err)
		}
		c := writeCommand{reply.(map[any]any)[name].(map[any]any), name, slices.Contains(blocking, name)}
		if c.isGlobal() {
			global = append(global, c)
		} else {
			others = append(others, c)
		}
	}
	return append(global, others...)
}

// variants returns the combinations of the command's options, values and key states. The server
// rejects those that make no sense.
func (g *generator) variants(c writeCommand) (all []variant) {
	seen := map[string]bool{}
	for _, repeats := range []int{1, 3} {
		for _, args := range g.expandAll(c, c.arguments(), repeats, 0) {
			words := append(strings.Split(c.name, "|"), args...)
			if text := strings.Join(words, " "); !seen[text] {
				seen[text] = true
				all = append(all, variant{words, sourcesExist})
				if !c.isGlobal() {
					all = append(all, variant{words, allHaveTTLs})
				}
				if !c.isGlobal() && !c.blocks {
					all = append(all, variant{words, noneExists})
				}
			}
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), maxVariants)]
}

// expandAll returns each way to write a sequence of arguments. A repeatable argument occurs repeats
// times, and index counts its occurrences.
func (g *generator) expandAll(c writeCommand, args []docs, repeats, index int) [][]string {
	all := [][]string{nil}
	for _, a := range args {
		var longer [][]string
		for _, tail := range g.expand(c, a, repeats, index) {
			for _, head := range all {
				longer = append(longer, slices.Concat(head, tail))
			}
		}
		all = longer
	}
	return all
}

func (g *generator) expand(c writeCommand, a docs, repeats, index int) [][]string {
	token := strings.Fields(a.text("token"))
	all := g.expandOnce(c, a, repeats, index)
	for n := range all {
		all[n] = slices.Concat(token, all[n])
	}
	if !a.has("multiple_token") {
		token = nil
	}
	for i := 1; i < repeats && a.has("multiple"); i++ {
		for n, more := range g.expandOnce(c, a, repeats, i) {
			all[n] = slices.Concat(all[n], token, more)
		}
	}
	if a.has("optional") {
		all = append(all, nil)
	}
	return all
}

func (g *generator) expandOnce(c writeCommand, a docs, repeats, index int) (all [][]string) {
	switch a.text("type") {
	case "pure-token":
		return [][]string{nil}
	case "block":
		return g.expandAll(c, a.arguments(), repeats, index)
	case "oneof":
		for _, choice := range a.arguments() {
			all = append(all, g.expand(c, choice, repeats, index)...)
		}
		return all
	}
	for _, value := range g.values(c, a, repeats, strconv.Itoa(index)) {
		all = append(all, []string{value})
	}
	return all
}

// values returns the values to try for an argument. They refer to the contents of fixtures.
func (g *generator) values(c writeCommand, a docs, repeats int, index string) []string {
	name := strings.ReplaceAll(cmp.Or(a.text("display_text"), a.text("name")), "_", "-")
	switch {
	case a.text("type") == "key" && (strings.HasPrefix(name, "d") || name == "newkey" || strings.HasPrefix(a.text("token"), "STORE")):
		return []string{targetKey + index}
	case a.text("type") == "key":
		return []string{sourceKey + index}
	case strings.HasPrefix(name, "num"):
		return []string{strconv.Itoa(repeats)}
	case a.text("token") == "ENTRIESREAD" && c.name == "xgroup|create":
		return []string{"0"} // only some servers lower a number that exceeds the stream's entries
	case a.text("token") == "BLOCK":
		return []string{"1"}
	case name == "serialized-value" && c.isGlobal():
		return []string{g.functionDump}
	case name == "serialized-value":
		return []string{g.dump}
	case name == "function-code":
		return []string{generatedLibrary, strings.ReplaceAll(generatedLibrary, "name=lib\nredis.register_function('one'", "name=new\nredis.register_function('new'")}
	}
	name = strings.ToLower(name)
	return strings.Fields(strings.ReplaceAll(cmp.Or(argumentValues[c.name+" "+name], argumentValues[name], "1"), "%", index))
}

// argumentValues has the values of arguments by their name, which the command may precede. % is the
// number of the occurrence. Other arguments are 1.
var argumentValues = map[string]string{
	"seconds": "9999", "milliseconds": "9999000", "ttl": "0 9999000 4000000000000",
	"unix-time-seconds": "4000000000 1000", "unix-time-milliseconds": "4000000000000 1000000",
	"value": "10 7", "setbit value": "1", "ifeq-value": "10", "comparison-value": "10", "upperbound": "10",
	"ifdeq-digest": "0123456789abcdef", "ifdne-digest": "0123456789abcdef",
	"operation": "AND OR XOR NOT", "encoding": "u8 i3", "offset": "%", "count": "2 100", "float": "0.1",
	"field": "f%", "member": "m%", "element": "m%", "pivot": "m1", "pattern": "# none*",
	"incrbyfloat increment": "0.1", "hincrbyfloat increment": "0.1", "score": "%.1", "weight": "%.5",
	"min": "0 -", "max": "2 +", "start": "0", "index1": "0", "library-name": "lib",
	"longitude": "1%.5", "latitude": "4%", "radius": "200", "width": "400", "height": "400",
	"group": "g", "groupname": "g", "xgroup|create group": "h", "xgroup|create groupname": "h",
	"consumer": "c d", "consumername": "c d", "min-idle-time": "0", "threshold": "0 3 6",
	"id": "1-% 5-%", "xadd id": "9-1 9-*", "xreadgroup id": "> 0", "lastid": "6-0",
	"last-id": "99-1", "entries-added": "50", "max-deleted-id": "0-5", "max-deleted-entry-id": "0-5",
}

// fixtures has the commands that create a key, by the group of the command under test.
var fixtures = map[string]string{
	"string": "SET % 10", "bitmap": "SET % 10", "generic": "RPUSH % 3 1 2", "hyperloglog": "PFADD % a %",
	"hash": "HSET % f0 1 f1 2 f3 4", "list": "RPUSH % m0 m1 m2 m0 m3", "set": "SADD % m0 m1 m3 %",
	"sorted-set": "ZADD % 1 m0 1 m1 1 m3 1 z%", "geo": "GEOADD % 10.5 40 m0 11 40.5 m1 10.501 40 m2 30 50 m3",
	"stream": "XADD % 1-0 f v; XADD % 1-1 f v; XADD % 2 f v; XADD % 3 f v; XADD % 4 f v; XADD % 5-0 f v; XADD % 5-1 f v;" +
		"XGROUP CREATE % g 0; XREADGROUP GROUP g c COUNT 4 STREAMS % >; XACK % g 1-1; XDEL % 2",
}

// send runs variants, each on keys of its own, and returns those that the server accepts.
func (g *generator) send(c writeCommand, variants []variant) (accepted [][]string) {
	ctx, p := g.t.Context(), g.server.Pipeline()
	do := func(words []string) *redis.Cmd {
		args := make([]any, len(words))
		for i, w := range words {
			args[i] = w
		}
		return p.Do(ctx, args...)
	}
	var replies []*redis.Cmd
	for _, v := range variants {
		g.sent++
		if c.isGlobal() {
			do([]string{"FUNCTION", "FLUSH"})
			do([]string{"FUNCTION", "LOAD", generatedLibrary})
			do([]string{"SET", fmt.Sprint("global", g.sent), "1"})
		}
		// The name of a key tells which variant has written it.
		prefix, words := fmt.Sprintf("%d:%.150q:%s:", g.sent, strings.Join(v.words, " "), v.state), slices.Clone(v.words)
		for i, w := range words {
			isSource := strings.HasPrefix(w, sourceKey)
			if !isSource && !strings.HasPrefix(w, targetKey) {
				continue
			}
			words[i] = strings.ReplaceAll(prefix, " ", "_") + w
			if v.state == allHaveTTLs || v.state == sourcesExist && isSource {
				for line := range strings.SplitSeq(fixture(c, v.state), ";") {
					do(strings.Fields(strings.ReplaceAll(line, "%", words[i])))
				}
			}
		}
		replies = append(replies, do(words))
	}
	_, _ = p.Exec(ctx) // each command has its own error
	for i, reply := range replies {
		if err := reply.Err(); err == nil || errors.Is(err, redis.Nil) {
			accepted = append(accepted, variants[i].words)
		}
	}
	return accepted
}

func fixture(c writeCommand, state keyState) string {
	commands := fixtures[c.text("group")]
	if state == allHaveTTLs {
		commands += "; EXPIRE % 50000"
	}
	if state == allHaveTTLs && c.text("group") == "hash" {
		commands += "; HEXPIRE % 40000 FIELDS 1 f0"
	}
	return commands
}
