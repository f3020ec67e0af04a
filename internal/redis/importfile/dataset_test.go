package importfile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"repld/internal/redis/aof"
	"repld/internal/redis/rdb"
	"repld/test/support/respclient"
	"repld/test/support/seed"
)

func encode(lines ...string) (text string) {
	for _, line := range lines {
		text += respclient.Encode(strings.Fields(line)...)
	}
	return text
}

func snapshot(fill func(*rdb.Writer)) string {
	var b strings.Builder
	w := rdb.NewWriter(&b, false)
	fill(w)
	_, _ = w.End()
	return b.String()
}

// expired holds a key that only a later command keeps alive.
var expired = snapshot(func(w *rdb.Writer) { w.String([]byte("n"), []byte("1"), 5000) })

func compressed(text string) (gz, zst string) {
	var a, b bytes.Buffer
	z, _ := zstd.NewWriter(&b)
	for _, w := range []io.WriteCloser{gzip.NewWriter(&a), z} {
		_, _ = io.WriteString(w, text)
		_ = w.Close()
	}
	return a.String(), b.String()
}

func noProgress(string) func(done, total int64) { return func(_, _ int64) {} }

func open(t *testing.T, name, stdin string) (*Dataset, error) {
	temp := t.TempDir()
	d, err := Open(t.Context(), name, Options{
		Stdin: strings.NewReader(stdin), TempDir: temp, Now: time.Unix(1000, 0),
		Progress: noProgress,
	})
	t.Cleanup(func() {
		if d != nil {
			_ = d.Close()
		}
		if left, _ := os.ReadDir(temp); len(left) > 0 {
			t.Errorf("temporary files remain: %v", left)
		}
	})
	return d, err
}

// requireSent checks the parts that a node would receive, each as DB/KEY=VALUE@EXPIRY.
func requireSent(t *testing.T, name, stdin, want string) Summary {
	t.Helper()
	d, err := open(t, name, stdin)
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	_, err = d.Send(t.Context(), func(r io.Reader) error {
		f, err := rdb.Open(r)
		if err != nil {
			return err
		}
		return f.EachOfDataset(func(p *rdb.Part) error {
			parts = append(parts, fmt.Sprintf("%d/%s=%s@%d", p.DB, p.Key, p.Text, p.ExpireAt))
			return nil
		})
	})
	if got := strings.Join(parts, " "); got != want || err != nil {
		t.Fatalf("got %q, %v; want %q", got, err, want)
	}
	return d.Summary
}

func TestFormats(t *testing.T) {
	for file, want := range map[string]string{
		expired:                                 "0/n=1@5000",
		expired + encode("INCR n", "PERSIST n"): "0/n=2@0",
		encode("SET a 1", "FLUSHALL", "SELECT 2", "SET b 2", "SWAPDB 2 3"): "3/b=2@0",
	} {
		gz, zst := compressed(file)
		for _, input := range []string{file, gz, zst} {
			requireSent(t, "-", input, want)
			if _, err := open(t, "-", input[:len(input)-1]); err == nil {
				t.Errorf("%q is accepted without its last byte", input)
			}
		}
	}
}

func TestUncommittedAppendEndsFile(t *testing.T) {
	committed := expired + encode("PERSIST n")
	for _, rest := range []string{"", encode("INCR n"), "*2\r\n\x00\x00"} {
		gz, _ := compressed(committed + aof.OpenGuard + rest)
		requireSent(t, "-", gz, "0/n=1@0")
	}
	for _, torn := range []string{
		encode("MULTI", "INCR n") + aof.OpenGuard, strings.Replace(aof.OpenGuard, "5", "4", 1),
	} {
		if _, err := open(t, "-", committed+torn); !errors.Is(err, aof.ErrTruncated) {
			t.Errorf("%q: got %v", torn, err)
		}
	}
}

// A script in an AOF converts numbers as the Redis that wrote the file did.
func TestScriptNumbers(t *testing.T) {
	requireSent(t, "-", encode("EVAL redis.call('SET','n',19.99) 0"), "0/n=19.989999999999998@0")
}

// Valkey accepts later field TTLs than Redis.
func TestDistantFieldExpiry(t *testing.T) {
	for _, at := range []string{"253402300799000", "9223372036854775807"} {
		requireSent(t, "-", encode("HSET h f 1", "HPEXPIREAT h "+at+" FIELDS 1 f"), "0/h=@0")
	}
}

// Redis before 7.0 can log a script instead of its effects. Its relative times count from the
// import, as they count from the start of a Redis that loads the file.
func TestScriptUsesRealClock(t *testing.T) {
	const day = 86_400_000
	for _, script := range []string{
		"redis.call('SETEX','k',86400,'v')",
		"redis.call('SET','k','v','PX',86400000)",
		"redis.call('INCR','k');redis.call('EXPIRE','k',86400)",
		"redis.call('SET','k','v');redis.call('GETEX','k','EX',86400)",
		"redis.call('SET','k','v');redis.call('RESTORE','k',86400000,redis.call('DUMP','k'),'REPLACE')",
		"redis.call('SETEX','k',172800,'v');redis.call('EXPIRE','k',math.floor(redis.call('TTL','k')/7200+.5)*3600)",
		"redis.call('SET','k','v','PXAT',5000);redis.call('EXPIRE','k',86400)",
		"redis.call('SET','k','v','PXAT',redis.call('XADD','s','*','f','v'):match('%d+')+86400000);redis.call('DEL','s')",
	} {
		earliest := time.Now().UnixMilli() + day
		d, err := open(t, "-", encode("EVAL "+script+" 0"))
		if err != nil {
			t.Fatal(err)
		}
		var expireAt int64
		_, err = d.Send(t.Context(), func(r io.Reader) error {
			f, err := rdb.Open(r)
			if err != nil {
				return err
			}
			return f.EachOfDataset(func(p *rdb.Part) error { expireAt = p.ExpireAt; return nil })
		})
		if err != nil || expireAt < earliest || expireAt > time.Now().UnixMilli()+day {
			t.Errorf("%s: expires at %d, want about %d: %v, %v", script, expireAt, earliest, d.Summary.Rejected, err)
		}
	}
}

// R24: an appendonlydir is imported whole or not at all.
func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	refused := func(name string, want error) {
		if _, err := open(t, name, ""); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	refused(dir, ErrDirectory)
	refused(write("x.aof.1.incr.aof", encode("SET a 1")), rdb.ErrAOFPart)
	manifest := write("x.manifest", "file a seq 1 type b\nfile b seq 1 type i\nfile c seq 2 type i\n")
	refused(write("a", expired), rdb.ErrAOFPart)
	write("b", encode("PERSIST n", "SELECT 1", "INCR n"))
	refused(dir, os.ErrNotExist)
	write("c", encode("MULTI", "INCR n"))
	refused(dir, aof.ErrTruncated)
	write("c", encode("INCR n")) // each file begins in database 0
	requireSent(t, dir, "", "0/n=2@0 1/n=1@0")
	requireSent(t, manifest, "", "0/n=2@0 1/n=1@0")
	write("b", aof.OpenGuard) // only the last file may end so
	refused(dir, aof.ErrTruncated)
}

func TestRejectedCommands(t *testing.T) {
	d, err := open(t, "-", encode("SET k secret SOON", "ARSET a 0 x", "ARSET b 0 x",
		"XADD s MAXLEN = 5 IDMP p 1 1-0 idmp v", "XCFGSET s IDMP-MAXSIZE 1", "SELECT 16", "DEL c"))
	if err != nil {
		t.Fatal(err)
	}
	const want = `[{SET SOON: ERR syntax error 1 ["k"]} ` +
		`{ARSET: not a supported write command 2 ["a" "b"]} ` +
		`{database 16: only 16 databases exist 1 ["c"]}]`
	if got := fmt.Sprint(d.Summary.Rejected); got != want || d.Summary.CanLeaveOut() {
		t.Errorf("got %s, CanLeaveOut %t", got, d.Summary.CanLeaveOut())
	}
}

// Data on which a node would fail midway is found by the check, and is not sent.
func TestRejectedData(t *testing.T) {
	file := snapshot(func(w *rdb.Writer) {
		w.WriteLibrary([]byte("#!js name=other\n"))
		w.BeginCollection(rdb.Set, []byte("late"), 0, 1501)
		for i := range 1500 {
			w.WriteElement(fmt.Append(nil, i))
		}
		w.WriteElement([]byte("1499")) // a duplicate in the second part
		w.BeginCollection(rdb.Set, []byte("duplicate"), 0, 2)
		w.WriteElement([]byte("a"))
		w.WriteElement([]byte("a"))
		w.String([]byte("k"), []byte("v"), 0)
	})
	if s := requireSent(t, "-", file, "0/k=v@0"); len(s.Rejected) != 2 || s.Rejected[1].Count != 2 {
		t.Errorf("got %v, want the library and both sets", s.Rejected)
	}
}

// arrayFile holds an array with each kind of element, as Redis 8.8 encodes it, and a string.
const arrayFile = "REDIS0014\x1c\x01a\x04\x01\x00\x00\x03\x01a\x01\x01\x05\x00\x00\x00\x00\x00\x00\x00" +
	"\x02\x02\x00\x00\x00\x00\x00\x00\xf8?\x03\x00\xc3\t\x1a\x01aa\xe0\r\x00\x01aa" +
	"\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"

func TestArrayIsListed(t *testing.T) {
	d, err := open(t, "-", arrayFile)
	if err != nil {
		t.Fatal(err)
	}
	const want = `2 [{value of the type array 1 ["a"]}]`
	if got := fmt.Sprint(d.Summary.Keys, d.Summary.Rejected); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Whatever is replayed can be saved as an RDB file.
func FuzzReplay(f *testing.F) {
	text := expired + encode("SELECT 1", "SETEX k 5 v", "XADD s MINID = 0 IDMPAUTO p 1-0 f v")
	gz, zst := compressed(text)
	for _, example := range []string{text, gz, zst, arrayFile} {
		seed.Add(f, example)
	}
	c, err := newChecker(0, Options{})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = c.trial.close() })
	f.Fuzz(func(t *testing.T, input string) {
		r := replayer{checker: c, state: c.trial, now: time.Unix(1000, 0)}
		_ = decompress(strings.NewReader(input), func(in io.Reader) error { return r.replay(t.Context(), in) })
		saved := r.state.save(io.Discard)
		if err := errors.Join(saved, r.state.execute(0, [][]byte{[]byte("flushall")})); err != nil {
			t.Fatal(err)
		}
	})
}

// The data directory of Redis is refused with the names of what it holds.
func TestRedisDataDirectory(t *testing.T) {
	dir := t.TempDir()
	aof, dump := filepath.Join(dir, "appendonlydir"), filepath.Join(dir, "dump.rdb")
	err := errors.Join(os.Mkdir(aof, 0o700), os.WriteFile(filepath.Join(aof, "appendonly.aof.manifest"), nil, 0o600),
		os.WriteFile(dump, nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	_, err = open(t, dir, "")
	if !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "import "+aof+" if") || !strings.Contains(err.Error(), dump) {
		t.Errorf("got %v", err)
	}
}

// A full cache may load its own backup, although the same amount of data from Redis is refused.
func TestAppendsOfRepldAreToldFromThoseOfRedis(t *testing.T) {
	own := encode("SELECT 0", aof.OwnSelect+" 1", "SET a 1")
	for incr, want := range map[string]bool{
		"": true, own + own: true, own + encode("SELECT 1", "SET b 1"): false, encode("SET b 1"): false,
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"x.manifest": "file a seq 1 type b\nfile b seq 1 type i\n", "a": expired, "b": incr,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if d, err := open(t, dir, ""); err != nil || d.Summary.ByRepld != want {
			t.Errorf("%q: %v", incr, err)
		}
	}
}
