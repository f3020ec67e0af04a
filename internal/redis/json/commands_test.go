package json

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/str"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
)

// newRunner returns a function that executes a line of testdata/commands.txt. All share one record.
func newRunner(t testing.TB) func(line string) string {
	store, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	txn := store.NewEvaluator().Begin(time.Unix(1, 0))
	t.Cleanup(func() {
		txn.Abort()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := txn.EnableModule(ID); err != nil {
		t.Fatal(err)
	}
	table := commands.NewTable(Commands(), str.Commands(), commands.KeyCommands(), commands.ExpiryCommands())
	shared := &commands.Shared{Table: table, MaxString: kv.MaxValueBytes}
	var memo any
	return func(line string) string {
		c := &commands.Call{W: resp.NewWriter(8 << 20), View: txn, Txn: txn, Shared: shared}
		line, resp3 := strings.CutPrefix(line, "RESP3 ")
		if resp3 {
			c.W.SetProto(3)
		}
		shared.Version = 0
		if rest, ok := strings.CutPrefix(line, "8.8 "); ok {
			line = rest
			shared.Version = resp.Redis88
		}
		line, c.InExec = strings.CutPrefix(line, "EXEC ")
		if c.InExec {
			c.ModuleMemo = memo
			defer func() { memo = c.ModuleMemo }()
		}
		line, c.Replay = strings.CutPrefix(line, "IMPORT ")
		c.Args = bytes.Fields([]byte(line))
		c.Cmd, _ = table.Lookup(c.Args)
		do := c.Cmd.Do
		if c.Replay {
			do = func(c *commands.Call) error { return replay(c, rdb.Producer{RedisVersion: "8.8.0"}) }
		}
		if err := do(c); err != nil && !errors.Is(err, commands.ErrReplied) {
			return "-" + err.Error()
		}
		reply := bulkHead.ReplaceAllString(string(c.W.Bytes()), "")
		return strings.TrimSpace(strings.NewReplacer("$-1", "nil", "\r\n", " ").Replace(reply))
	}
}

var bulkHead = regexp.MustCompile(`\$\d+\r\n`)

func TestReplies(t *testing.T) {
	transcript, err := os.ReadFile("testdata/commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	run := newRunner(t)
	for line := range strings.Lines(string(transcript)) {
		if command, want, ok := strings.Cut(strings.TrimSpace(line), " => "); ok {
			if got := run(command); got != want && (want[0] != '-' || !strings.HasPrefix(got, want)) {
				t.Errorf("%s:\n got %s\nwant %s", command, got, want)
			}
		}
	}
}

func TestExceededLimitsChangeNothing(t *testing.T) {
	run := newRunner(t)
	text := `{"a":[` + strings.Repeat("0,", 999) + `0]}`
	run("json.set k $ " + text)
	deep := strings.Repeat("[", 127) + strings.Repeat("]", 127)
	for command, want := range map[string]string{
		"json.set k $.a " + deep:                               "127",
		"json.set k $.b " + deep:                               "127",
		"json.merge k $.a " + deep:                             "127",
		"json.arrappend k $.a " + deep[1:253]:                  "127",
		"json.arrinsert k $.a 0 " + deep[1:253]:                "127",
		`json.set k $.a.* "` + strings.Repeat("x", 1e5) + `"`:  "64 MiB",
		"json.del k $[" + strings.Repeat("*,", 2e4) + "*].*.x": "too much work",
	} {
		if got := run(command); !strings.Contains(got, want) || run("json.get k") != text {
			t.Errorf("%.30s: %.100s", command, got)
		}
	}
}
