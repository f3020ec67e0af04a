//go:build e2e

package migration

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// TestEveryLoggedOption sends a server each write command with the options that its COMMAND DOCS
// lists. A live import must then equal a replica of that server, and an import of the AOF must
// equal what the server loads from it (R24).
func TestEveryLoggedOption(t *testing.T) {
	ctx := t.Context()
	smallNodes := []string{"--stream-node-max-entries", "2"} // so that ~ trims short streams
	old := newServer(t, append(smallNodes, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")...)
	host, port, _ := net.SplitHostPort(old.addr)
	replica, a := newServer(t, append(smallNodes, "--replicaof", host, port)...), startActive(t)
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	requireFollowed := func(what string) {
		old.Set(ctx, "last", what, 0)
		cluster.Until(t, time.Minute, func() error {
			if replica.Get(ctx, "last").Val() == what && a.Redis().Get(ctx, "last").Val() == what {
				return nil
			}
			status, _ := replctl(t, a, "import", "--status")
			return fmt.Errorf("%s has not arrived: %s", what, status)
		})
		compareServers(t, "stream, after "+what, a.Redis(), replica.Client)
	}
	requireFollowed("the start")

	g, accepted := newGenerator(t, old), 0
	commands := g.writeCommands()
	for _, c := range commands {
		unused := c.tokens()
		for batch := range slices.Chunk(g.variants(c), c.batchSize()) {
			for _, words := range g.send(c, batch) {
				accepted++
				unused = slices.DeleteFunc(unused, func(token string) bool { return slices.Contains(words, token) })
			}
			if c.isGlobal() {
				requireFollowed(fmt.Sprintf("%.40q", batch[0]))
			}
		}
		if len(unused) > 0 {
			t.Errorf("%s: the server accepted no variant with %v; extend generator.values", c.name, unused)
		}
	}
	requireFollowed("all commands")
	t.Logf("%d variants of %d commands", accepted, len(commands))

	runCommands(old.Client, "CONFIG SET appendonly no") // flushes the file
	old.kill()
	old.start()
	if out, err := replctl(t, a, "import", "--abort"); err != nil {
		t.Fatal(out, err)
	}
	if out, err := replctl(t, a, "import", filepath.Join(old.dir, "appendonlydir")); err != nil {
		t.Fatal(out, err)
	}
	compareServers(t, "AOF", a.Redis(), old.Client)
}

// variantKey matches the name of a generated key, and captures its command.
var variantKey = regexp.MustCompile(`^\d+ \d+:"([a-z-]+)`)

// compareServers reports up to three keys of each command that differ.
func compareServers(t *testing.T, what string, imported, original *redis.Client) {
	t.Helper()
	got, want := contentWithFieldTTLs(t, imported), contentWithFieldTTLs(t, original)
	names, wrong := maps.Clone(got), map[string]int{}
	maps.Copy(names, want)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if got[name] == want[name] {
			continue
		}
		command := variantKey.ReplaceAllString(variantKey.FindString(name), "$1")
		if wrong[command]++; wrong[command] <= 3 {
			t.Errorf("%s: %s\n got  %s\n want %s", what, name, got[name], want[name])
		}
	}
	if len(wrong) > 0 {
		t.Logf("%s: keys that differ, by command: %v", what, wrong)
	}
}

var fraction = regexp.MustCompile(`\d+\.\d+(e-\d+)?`)

// contentWithFieldTTLs returns the databases that the generator uses, with the TTLs of its fields.
func contentWithFieldTTLs(t *testing.T, c *redis.Client) map[string]string {
	all, p := contentOfDatabases(t, c, 2), c.Pipeline()
	replies := map[string]*redis.Cmd{}
	for name, value := range all {
		if strings.Contains(name, "STOREDIST") { // the last digits depend on the math library
			all[name] = fraction.ReplaceAllStringFunc(value, func(text string) string {
				distance, _ := strconv.ParseFloat(text, 64)
				return fmt.Sprintf("%.7g", distance)
			})
		}
		if key, ok := strings.CutPrefix(name, "0 "); ok && strings.HasPrefix(value, "hash") {
			replies[name] = p.Do(t.Context(), "HPEXPIRETIME", key, "FIELDS", 3, "f0", "f1", "f2")
		}
	}
	_, _ = p.Exec(t.Context()) // Redis 7.0 lacks the command, and so has no field with a TTL
	for name, reply := range replies {
		if times, _ := reply.Int64Slice(); slices.ContainsFunc(times, func(at int64) bool { return at > 0 }) {
			all[name] += fmt.Sprint(times)
		}
	}
	return all
}

// isUnsupported reports whether the list of unsupported commands has name. It ignores the options
// in that list, because an import takes them.
func isUnsupported(t *testing.T, name string) bool {
	list, err := os.ReadFile("../../internal/redis/server/testdata/unsupported.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		for _, pattern := range strings.Fields(line) {
			if matches, _ := path.Match(pattern, strings.ToLower(name)); matches && line[0] == '\t' {
				return true
			}
		}
	}
	return false
}
