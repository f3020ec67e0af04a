package importfile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
	"repld/test/support/faultfs"
	"repld/test/support/respclient"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// everyForm returns an RDB file with each type in the given sizes, in two databases.
func everyForm(t *testing.T, ttl string, sizes ...int) string {
	var log strings.Builder
	log.WriteString(respclient.Encode("FUNCTION", "LOAD",
		"#!lua name=lib\nredis.register_function('f', function() return "+ttl+" end)"))
	for key, n := range sizes {
		add := func(format string, args ...any) {
			line := strings.Replace(fmt.Sprintf(format, args...), "#", fmt.Sprint(key), 1)
			log.WriteString(encode(line))
		}
		add("SELECT %d", key%2*7)
		for i := range n {
			add("RPUSH list# %d", i)
			add("SADD set# %d", i)
			add("ZADD zset# %d %d", i%97, i)
			add("HSET hash# %d v", i)
			add("XADD stream# %d f v", i+1)
		}
		add("SET text# %s", strings.Repeat("x", 100*n))
		add("SETRANGE sparse# %d x", 200*n)
		add(`JSON.SET doc# $ "%s"`, strings.Repeat("x", 30*n))
		add("SADD long# %s", strings.Repeat("x", 30*n))
		add("XGROUP CREATE stream# g 0")
		add("XCLAIM stream# g c 0 1 FORCE")
		add("HPEXPIREAT hash# %s FIELDS 1 0", ttl)
		add("PEXPIREAT text# %s", ttl)
		add("PEXPIREAT zset# %s", ttl)
	}
	d, err := Open(t.Context(), "-", optionsFor(t, log.String()))
	must(t, err)
	defer d.Close()
	if len(d.Summary.Rejected) > 0 {
		t.Fatal(d.Summary.Rejected)
	}
	var file strings.Builder
	_, err = d.Send(t.Context(), func(r io.Reader) error {
		_, err := io.Copy(&file, r)
		return err
	})
	must(t, err)
	return file.String()
}

func optionsFor(t *testing.T, file string) Options {
	return Options{
		Stdin: strings.NewReader(file), TempDir: t.TempDir(), Now: time.Unix(1000, 0),
		Progress: noProgress,
	}
}

func eachPart(files []string, fn func(*rdb.Part) error) error {
	for _, file := range files {
		f, err := rdb.Open(strings.NewReader(file))
		if err == nil {
			err = f.Each(fn)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func bulkLoadFiles(t *testing.T, s *state, files ...string) error {
	fill := func(b *rdbconv.BulkLoad) error { return eachPart(files, b.Add) }
	return s.bulkLoad(t.Context(), fill, noProgress(""))
}

// verifiedLoad returns the report of a state that load has filled.
func verifiedLoad(t *testing.T, limit int64, load func(*state) error) kv.VerifyReport {
	s, err := openState(vfs.NewMem(), "state", nil)
	must(t, err)
	for _, record := range []func(*kv.Txn) error{
		func(x *kv.Txn) error { return x.SetSizeLimit(kv.SizeLimit{Bytes: limit}) },
		func(x *kv.Txn) error { return x.CountNextRows(1) },
		func(x *kv.Txn) error { return x.CountNextRows(1) },
	} {
		must(t, s.records.Write(record))
	}
	must(t, load(s))
	must(t, errors.Join(s.records.Apply(), s.store.Flush(), s.close()))
	report, err := kv.VerifyDir(t.Context(), s.options.FS, s.options.Dir, nil)
	if err != nil {
		t.Fatal(err, report.Problems)
	}
	return report
}

func TestBulkLoadsEndAtDifferentPositions(t *testing.T) {
	load := func(s *state) error { return bulkLoadFiles(t, s, expired) }
	if at := verifiedLoad(t, 0, load).Position; at.Hash == verifiedLoad(t, 0, load).Position.Hash {
		t.Errorf("both end at %s", at)
	}
}

func TestBulkLoadFailsUntilDiskHasRoom(t *testing.T) {
	file := everyForm(t, "9000000000000", 1, 300)
	for room := int64(8 << 10); ; room += 4 << 10 {
		disk := faultfs.NewDisk()
		s, err := openState(disk, "state", nil)
		must(t, err)
		disk.SetCapacity(disk.Used() + room)
		err = bulkLoadFiles(t, s, file)
		_ = s.close()
		if err == nil {
			report, err := kv.VerifyDir(t.Context(), disk, s.options.Dir, nil)
			if err != nil || report.Keys != 18 || room == 8<<10 {
				t.Errorf("with %d bytes: %+v, %v", room, report, err)
			}
			return
		}
		if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, kv.ErrFailed) {
			t.Fatalf("with %d bytes: %v", room, err)
		}
	}
}

func TestLoadDuringCheck(t *testing.T) {
	set := func(members ...string) string {
		return snapshot(func(w *rdb.Writer) {
			w.String([]byte("expired"), nil, 1)
			w.BeginCollection(rdb.Set, []byte("set"), 0, len(members))
			for _, m := range members {
				w.WriteElement([]byte(m))
			}
		})
	}
	for file, want := range map[string]string{
		set("a"):                     "[set] 0 true",
		set("a") + encode("SET k v"): "[k set] 0 true",
		set("a", "a"):                "[set] 1 false",
		encode("NO SUCH COMMAND"):    "[] 1 false",
		moduleSnapshot(1<<20, "?"):   "[] 1 false",
	} {
		s, err := openState(vfs.NewMem(), "state", nil)
		must(t, err)
		var keys []string
		o := optionsFor(t, file)
		o.Load = func(parts rdb.Parts) error {
			keys = nil
			return parts(func(p *rdb.Part) error {
				keys = append(keys, string(p.Key))
				return s.load(p)
			})
		}
		d, err := Open(t.Context(), "-", o)
		must(t, err)
		if got := fmt.Sprint(keys, len(d.Summary.Rejected), d.LoadError == nil); got != want {
			t.Errorf("%q: keys, rejections and success are %s, want %s", file, got, want)
		}
		must(t, errors.Join(d.Close(), s.close()))
	}
}
