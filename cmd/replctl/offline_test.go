package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/inspect"
	"repld/internal/kv"
	"repld/wal"
)

// group is a hand-built data directory like that of a stopped node.
type group struct {
	t     *testing.T
	dir   string // the node's directory
	path  string // the group's directory
	log   *wal.Log
	store *kv.Store
	seq   *kv.Evaluator
	clock time.Time
}

func newGroup(t *testing.T) *group {
	t.Helper()
	g := &group{t: t, dir: t.TempDir(), clock: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
	g.path = filepath.Join(g.dir, "groups", "default")
	g.must(os.MkdirAll(g.path, 0o755))
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{Dir: g.path, Create: true})
	g.must(err)
	g.must(slots.Close())
	g.open()
	return g
}

func (g *group) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *group) open() {
	var err error
	g.log, _, err = wal.Open(wal.Options{Dir: filepath.Join(g.path, "wal"), SegmentBytes: 64 << 10, Identity: wal.Identity{Cluster: "shop", Group: "default", Incarnation: [16]byte{7}}})
	g.must(err)
	g.store, err = kv.Open(kv.Options{Dir: filepath.Join(g.path, "state")})
	g.must(err)
	g.seq = g.store.NewEvaluator()
}

func (g *group) close() {
	g.must(g.store.Flush()) // without a flush, only the log would be persisted
	g.must(g.store.Close())
	g.must(g.log.Close())
}

// write logs one record per edit, a minute apart, and applies them.
func (g *group) write(epoch wal.Epoch, edits ...func(*kv.Txn) error) {
	g.t.Helper()
	for _, edit := range edits {
		w, err := g.log.NewWriter(wal.WriterOptions{Epoch: epoch, Now: func() time.Time { return g.clock }})
		g.must(err)
		after := g.log.End().LSN
		t := g.seq.Begin(g.clock)
		g.must(edit(t))
		lsn, err := w.Append(t.RecordKind(), t.Effects())
		g.must(err)
		t.Commit(lsn)
		g.must(w.Close())
		r, err := g.log.NewReader(after)
		g.must(err)
		f, err := r.Next(g.t.Context())
		g.must(err)
		g.must(g.store.Apply([]*wal.Frame{f}))
		r.Close()
		g.seq.MarkApplied(lsn)
		g.clock = g.clock.Add(time.Minute)
	}
}

func set(key, value string) func(*kv.Txn) error {
	return func(t *kv.Txn) error { return t.Set([]byte(key), []byte(value), 0) }
}

func del(key string) func(*kv.Txn) error {
	return func(t *kv.Txn) error { _, err := t.Delete([]byte(key)); return err }
}

func replctl(t *testing.T, args ...string) (out, errOut string, code int) {
	t.Helper()
	var o, e bytes.Buffer
	code = execute(t.Context(), ioStreams{in: strings.NewReader(""), out: &o, err: &e}, args)
	return o.String(), e.String(), code
}

func sample(t *testing.T) *group {
	g := newGroup(t)
	g.write(1, set("cart:1", "apples"), set("cart:2", "pears"), func(t *kv.Txn) error {
		return t.Set([]byte("session"), []byte{0xff, 0x00}, time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli())
	})
	g.write(2, del("cart:1"), func(t *kv.Txn) error { return t.Clear() }, set("cart:3", strings.Repeat("x", 100)))
	return g
}

func TestVerifyDir(t *testing.T) {
	g := sample(t)
	if out, _, code := replctl(t, "verify", g.dir); code != exitError || !strings.Contains(out, "in use") || !strings.Contains(out, "INCOMPLETE") {
		t.Fatalf("open state: exit %d\n%s", code, out)
	}
	g.close()
	out, errOut, code := replctl(t, "verify", g.dir)
	if code != exitOK || !strings.Contains(out, "a state rebuilt from the log has the same digest") || !strings.Contains(out, "6 records") {
		t.Fatalf("exit %d\n%s%s", code, out, errOut)
	}
	if out, _, code := replctl(t, "verify", g.path, "-o", "json"); code != exitOK {
		t.Fatalf("group directory: exit %d\n%s", code, out)
	} else {
		var r inspect.Report
		if err := json.Unmarshal([]byte(out), &r); err != nil || !r.OK || r.Groups[0].State != r.Groups[0].Log || r.Groups[0].Log.LSN != 6 {
			t.Fatalf("report %+v, %v", r, err)
		}
	}
	if out, _, code := replctl(t, "verify", t.TempDir()); code != exitError {
		t.Fatalf("no data directory: exit %d\n%s", code, out)
	}
}

// verify detects a state that does not match the log, even if both are intact.
func TestVerifyDirStateDiffers(t *testing.T) {
	g, other := sample(t), newGroup(t)
	g.close()
	other.write(1, set("cart:1", "apples"))
	other.close()
	state := filepath.Join(g.path, "state")
	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(other.path, "state"), state); err != nil {
		t.Fatal(err)
	}
	out, _, code := replctl(t, "verify", g.dir)
	if code != exitOK {
		t.Fatalf("the first record of both is the same, so this state is only behind: exit %d\n%s", code, out)
	}
	// Now use a different history: the same LSN with another chain hash.
	other = newGroup(t)
	other.write(1, set("cart:1", "oranges"))
	other.close()
	if err := os.RemoveAll(state); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(other.path, "state"), state); err != nil {
		t.Fatal(err)
	}
	if out, _, code := replctl(t, "verify", g.dir); code != exitDifference || !strings.Contains(out, "different histories") {
		t.Fatalf("exit %d\n%s", code, out)
	}
}

// verify detects a flipped byte in the log or the epoch file (docs/architecture.md).
func TestVerifyDirDamage(t *testing.T) {
	g := sample(t)
	g.close()
	logs, err := filepath.Glob(filepath.Join(g.path, "wal", "*.seg"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no segments: %v", err)
	}
	for _, tc := range []struct {
		file, marker, what string
	}{{logs[0], "RPF1", "log"}, {filepath.Join(g.path, "epoch"), "", "epoch"}} {
		text, err := os.ReadFile(tc.file)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(text, []byte(tc.marker)) + 70 // in the payload of the first frame
		if tc.marker == "" {
			at = 20
		}
		text[at] ^= 1
		if err := os.WriteFile(tc.file, text, 0o644); err != nil {
			t.Fatal(err)
		}
		out, _, code := replctl(t, "verify", g.dir)
		if code != exitDifference || !strings.Contains(out, tc.what) || !strings.Contains(out, inspect.VerdictDamaged) {
			t.Errorf("%s: exit %d\n%s", tc.file, code, out)
		}
		text[at] ^= 1
		if err := os.WriteFile(tc.file, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, _, code := replctl(t, "verify", g.dir); code != exitOK {
		t.Fatalf("repaired: exit %d\n%s", code, out)
	}
}

// The log can be read while the node is running.
func TestLog(t *testing.T) {
	g := sample(t)
	defer g.close()
	want := `EPOCH  LSN        TIME                      KIND         EFFECT
1      1          2030-01-02T03:04:05.000Z  write        set "cart:1" "apples"
1      2          2030-01-02T03:05:05.000Z  write        set "cart:2" "pears"
1      3          2030-01-02T03:06:05.000Z  write        set "session" "\xff\x00" expires 2031-01-01T00:00:00Z
2      4          2030-01-02T03:07:05.000Z  write        del "cart:1"
2      5          2030-01-02T03:08:05.000Z  write        clear: all keys
2      6          2030-01-02T03:09:05.000Z  write        set "cart:3" "xxxxxxxxxx"… (100 bytes)
`
	if out, errOut, code := replctl(t, "log", "dump", g.dir, "--width", "10"); code != 0 || out != want {
		t.Fatalf("exit %d\n%s%s", code, out, errOut)
	}
	lines := func(out string) (lsns []string) {
		for _, line := range strings.Split(strings.TrimSpace(out), "\n")[1:] {
			lsns = append(lsns, strings.Fields(line)[1])
		}
		return lsns
	}
	for _, tc := range []struct{ args, want string }{
		{"log dump DIR --from 2 --to 4", "[2 3 4]"},
		{"log dump DIR --epoch 2", "[4 5 6]"},
		{"log dump DIR --since 2030-01-02T03:06:05Z --until 2030-01-02T03:08:05Z", "[3 4]"},
		{"log grep cart:* DIR", "[1 2 4 5 6]"},
		{"log grep cart:? DIR --to 2", "[1 2]"},
		{"log dump DIR --key session", "[3 5]"},
		{"log grep nothing DIR --to 4", "[]"},
	} {
		out, errOut, code := replctl(t, strings.Fields(strings.Replace(tc.args, "DIR", g.path, 1))...)
		if got := fmt.Sprint(lines(out)); code != 0 || got != tc.want {
			t.Errorf("%s: exit %d, LSNs %s, want %s\n%s", tc.args, code, got, tc.want, errOut)
		}
	}
	out, _, _ := replctl(t, "log", "dump", g.dir, "--from", "3", "--to", "3", "-o", "json")
	var rec inspect.Record
	if err := json.Unmarshal([]byte(out), &rec); err != nil || rec.LSN != 3 || rec.Effects[0].RawValue() != "\xff\x00" {
		t.Fatalf("json %s: %v", out, err)
	}
	if out, _, code := replctl(t, "log", "dump", g.dir, "--from", "3", "-o", "yaml"); code != 0 || strings.Count(out, "---\n") != 4 {
		t.Fatalf("yaml: exit %d\n%s", code, out)
	}
	if _, errOut, code := replctl(t, "log", "dump", g.dir, "--since", "yesterday"); code != exitUsage || !strings.Contains(errOut, "yesterday") {
		t.Fatalf("bad time: exit %d %s", code, errOut)
	}
}

// Quarantined records can be read and reapplied (R9), except for a deletion of all keys, which may
// be the reason for the rollback.
func TestDiverged(t *testing.T) {
	g := sample(t)
	to, err := g.log.PositionAt(2)
	g.must(err)
	_, err = g.log.TruncateTail(to, wal.SaveOptions{Dir: filepath.Join(g.path, "diverged"), Reason: "test"})
	g.must(err)
	g.close()
	out, errOut, code := replctl(t, "diverged", "list", g.dir, "-o", "json")
	if code != 0 {
		t.Fatalf("exit %d %s", code, errOut)
	}
	var all []struct{ Name string }
	if err := json.Unmarshal([]byte(out), &all); err != nil || len(all) != 1 {
		t.Fatalf("%s: %v", out, err)
	}
	out, errOut, code = replctl(t, "diverged", "export", all[0].Name, g.dir, "--format", "resp")
	want := "*5\r\n$3\r\nSET\r\n$7\r\nsession\r\n$2\r\n\xff\x00\r\n$4\r\nPXAT\r\n$13\r\n1924992000000\r\n*2\r\n$3\r\nDEL\r\n$6\r\ncart:1\r\n" +
		"*3\r\n$3\r\nSET\r\n$6\r\ncart:3\r\n$100\r\n" + strings.Repeat("x", 100) + "\r\n"
	if code != 0 || out != want || !strings.Contains(errOut, "1 removal of all keys") {
		t.Fatalf("exit %d %s\n%q", code, errOut, out)
	}
	out, _, code = replctl(t, "diverged", "export", all[0].Name, g.dir)
	if code != 0 || strings.Count(out, "\n") != 4 {
		t.Fatalf("ndjson: exit %d\n%s", code, out)
	}
	// The state is now ahead of the log, which must be reported as missing records (R8).
	if out, _, code := replctl(t, "verify", g.dir); code != exitDifference || !strings.Contains(out, "records are missing") {
		t.Fatalf("exit %d\n%s", code, out)
	}
	if all, err := wal.ListDiverged(vfs.Default, filepath.Join(g.path, "diverged")); err != nil || len(all) != 1 {
		t.Fatalf("reading changed something: %v %v", all, err)
	}
}

func TestVerifyDirTimeout(t *testing.T) {
	g := sample(t)
	g.close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if r, err := inspect.Verify(ctx, g.path, inspect.Options{}); err != nil || dirReportExitCode(r) != exitError {
		t.Fatalf("a verification that was cut short is not a result: %+v", r)
	}
}

// A user of the admin socket does not need access to the node's password files.
func TestConfigWithoutSecrets(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "repld.yml")
	if err := os.WriteFile(path, []byte("{cluster: shop, node: a, data: d, client: {password_file: none, acl_file: none}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errOut, code := replctl(t, "status", "--config", path); code != exitError || !strings.Contains(errOut, "cannot reach the node at "+dir+"/d/admin.sock") {
		t.Fatalf("exit %d: %s", code, errOut)
	}
}
