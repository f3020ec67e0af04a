package golden

import (
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/importfile"
	"repld/internal/redis/redisdir"
	"repld/wal"
)

func copyRedisDir(t *testing.T) redisdir.Dir {
	d := redisdir.Dir{
		Path: t.TempDir(), DumpName: "dump.rdb",
		AOFName: "appendonly.aof", AOFDirName: "appendonlydir",
	}
	must(t, os.CopyFS(d.Path, os.DirFS("redis-server/dir")))
	return d
}

func TestImportRecord(t *testing.T) {
	d := copyRedisDir(t)
	if source, err := d.Pending(); source != "" || err != nil {
		t.Fatalf("%q is to be imported: %v", source, err)
	}
	patch(t, filepath.Join(d.Path, d.DumpName), func(b []byte) []byte {
		b[len(b)-1]++
		return b
	})
	if _, err := d.Pending(); !strings.Contains(fmt.Sprint(err), "has changed since") {
		t.Errorf("with another snapshot: %v", err)
	}
	must(t, os.RemoveAll(d.Data()))
	if _, err := d.Pending(); !strings.Contains(fmt.Sprint(err), "put it back") {
		t.Errorf("without the data directory: %v", err)
	}
}

func TestEvictionPolicy(t *testing.T) {
	dir := filepath.Join(copyRedisDir(t).Data(), "groups/default/state")
	state, err := kv.Open(kv.Options{FS: vfs.Default, Dir: dir})
	must(t, err)
	defer state.Close()
	size, err := state.SizeStatus()
	must(t, err)
	if want := (kv.SizeLimit{Bytes: 64 << 20, Policy: kv.AllKeysLRU}); !size.Limit.Equal(want) {
		t.Errorf("the limit is %+v", size.Limit)
	}
}

func TestRecordOfSave(t *testing.T) {
	d := redisdir.Dir{
		Path: t.TempDir(), DumpName: "store.rdb", AppendOnly: true,
		Purpose: "saves=true maxmemory= policy=",
		AOFName: "appendonly.aof", AOFDirName: "appendonlydir",
	}
	must(t, os.CopyFS(d.Path, os.DirFS("redis-server/saved")))
	node := redisdir.Node{End: 1, Logger: slog.New(slog.DiscardHandler)}
	if _, err := d.Open(node); !strings.Contains(fmt.Sprint(err), "lacks writes") {
		t.Errorf("with older data: %v", err)
	}
	node.End = 100
	cache := d
	cache.AppendOnly = false
	cache.Purpose = "saves=false maxmemory=8000000 policy=allkeys-lru"
	if _, err := cache.Open(node); !strings.Contains(fmt.Sprint(err), "would evict") {
		t.Errorf("a cache with the same dbfilename: %v", err)
	}
	_, err := d.Open(node)
	must(t, err)
	d.DumpName = "cache.rdb"
	if _, err := d.Locate(); !strings.Contains(fmt.Sprint(err), "another appendfilename") {
		t.Errorf("another instance with the same AOF: %v", err)
	}
}

func TestRecordOfDeletedFile(t *testing.T) {
	d := redisdir.Dir{Path: t.TempDir(), DumpName: "dump.rdb", AOFName: "appendonly.aof", AOFDirName: "appendonlydir"}
	must(t, os.CopyFS(d.Path, os.DirFS("redis-server/deleted")))
	must(t, os.MkdirAll(filepath.Join(d.Data(), "groups/default/wal"), 0o700))
	node := redisdir.Node{End: 100, Logger: slog.New(slog.DiscardHandler)}
	if _, err := d.Open(node); !strings.Contains(fmt.Sprint(err), "dump.rdb was deleted") {
		t.Errorf("got %v", err)
	}
}

// Each directory opens, and one rewrite leaves only the files that the directives name.
func TestLayoutsOfAOF(t *testing.T) {
	for release, base := range map[string]string{"0.7.0": "rdb", "0.8.0": "aof", "0.9.0": "rdb"} {
		for _, kind := range []string{"rdb", "aof"} {
			d := redisdir.Dir{
				Path: t.TempDir(), DumpName: "dump.rdb", AppendOnly: true, NoPreamble: kind == "aof",
				AOFName: "appendonly.aof", AOFDirName: "appendonlydir",
			}
			must(t, os.CopyFS(d.Path, os.DirFS("redis-server/aof-"+release)))
			dir := filepath.Join(d.Path, d.AOFDirName)
			data, err := importfile.Open(t.Context(), dir, importfile.Options{
				TempDir: t.TempDir(), Progress: func(string) func(_, _ int64) { return func(_, _ int64) {} },
			})
			must(t, err)
			if s := data.Summary; s.Keys != 2 || !s.ByRepld {
				t.Errorf("the AOF of %s has %+v", release, s)
			}
			must(t, data.Close())

			files, err := d.Open(redisdir.Node{End: 100, Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			if (release == "0.8.0" || kind != base) && !files.Saved().Outdated {
				t.Errorf("the base of %s stays in place of a base.%s", release, kind)
			}
			if continues := files.Room().Bytes > 0; continues != (release == "0.9.0") {
				t.Errorf("appends continue the AOF of %s: %t", release, continues)
			}
			must(t, files.Save(redisdir.Plan{AOF: true}, func(io.Writer) (wal.LSN, error) { return 100, nil }))
			names, _ := fs.Glob(os.DirFS(dir), "*")
			want := `^\S+\.base\.` + kind + ` \S+\.incr\.aof \S+\.manifest$`
			if !regexp.MustCompile(want).MatchString(strings.Join(names, " ")) {
				t.Errorf("a rewrite after %s leaves %q", release, names)
			}
		}
	}
}
