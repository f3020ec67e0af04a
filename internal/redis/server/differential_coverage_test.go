package server

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"repld/internal/redis/commands"
	"repld/test/support/difftest"
)

// comparisonExemptions lists the commands that neither the random nor the fixed differential tests
// cover. The key is the test that compares them with Redis, or the reason why none can.
var comparisonExemptions = map[string]string{
	"TestFunctionsEqualRedis, TestLibraryDumpAndRestore":                     "fcall fcall_ro function|load function|delete function|dump function|restore function|stats function|kill",
	"TestClusterEqualsRedis, and test/introspection":                         "cluster|replicas cluster|slaves",
	"TestTrackingAsRedis":                                                    "client|tracking",
	"TestDumpsLikeRedis":                                                     "dump restore",
	"real replicas and Sentinels send them in test/migration":                "replconf psync sync replicaof slaveof",
	"each server tells of itself":                                            "cluster|myshardid client|id client|info command|count command|docs command|list info memory|stats time lastsave monitor slowlog|len acl|users acl|list acl|cat acl|getuser acl|genpass acl|log",
	"not answered, or the last answer: a comparison of replies cannot go on": "client|reply quit",
	"different by design: docs/reference/compatibility.md":                   "save bgsave bgrewriteaof waitaof failover debug config|rewrite acl|setuser acl|deluser acl|load acl|save",
	"Redis does not have it":                                                 "kv.range",
}

// Every command is compared with Redis or has a documented exemption.
func TestAllCommandsAreCompared(t *testing.T) {
	table, compared := allCommands(), map[string]bool{}
	note := func(args [][]byte) {
		if c, _ := table.Lookup(args); c != nil && c.ArityOK(len(args)) {
			compared[c.Full] = true
		}
	}
	for _, words := range difftest.SampleCommands(30_000) {
		var args [][]byte
		for _, w := range words {
			args = append(args, []byte(w))
		}
		note(args)
	}
	written := ""
	for _, x := range rareCases {
		written += x.lines
	}
	for _, x := range newerExamples {
		written += x.rows
	}
	for _, server := range []string{"redis-8.8", "valkey-9.1"} {
		transcript, err := os.ReadFile("testdata/" + server + "/replies.txt")
		if err != nil {
			t.Fatal(err)
		}
		written += "\n" + string(transcript)
	}
	for row := range strings.Lines(written) {
		if line, _, _ := strings.Cut(strings.TrimSpace(row), " => "); line != "" {
			note(bytes.Fields([]byte(line)))
		}
	}
	excused := map[string]bool{}
	for _, names := range comparisonExemptions {
		for _, name := range strings.Fields(names) {
			excused[name] = true
		}
	}
	table.Each(func(c *commands.Command) {
		switch {
		case len(c.Subs) > 0 || c.Name == "help" || c.Group == "repld":
			// Containers are covered by their subcommands, help texts differ, and Redis has no
			// REPLD.* commands.
		case c.Module != nil: // the packages of Redis have no modules
		case compared[c.Full] && excused[c.Full]:
			t.Errorf("%s is compared: take it off the list", c.Full)
		case !compared[c.Full] && !excused[c.Full]:
			t.Errorf("%s is not compared with Redis, and no reason is given", c.Full)
		}
		delete(excused, c.Full)
	})
	for name := range excused {
		t.Errorf("there is no command %s", name)
	}
}
