package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"repld/internal/redis/redisdir"
	"repld/test/support/bubble"
)

// The schedule never begins here, so the stop has no AOF to append to, and must write a whole one.
func TestStopWithoutPeersCompletesTheAOF(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := redisdir.Dir{
			Path: t.TempDir(), DumpName: "dump.rdb", AOFName: "appendonly.aof", AOFDirName: "appendonlydir",
			AppendOnly: true, Replicated: true,
		}
		requireNoError(t, os.Mkdir(dir.Data(), 0o700))
		c := newCluster(t, 1, func(name string, o *Options) {
			useManualFailover(o, time.Second)
			if name == "a" {
				o.Redis = &RedisOptions{Dir: dir}
			}
		}, "a", "b", "c")
		c.start()
		c.promote("a")
		c.waitSettled("a")
		c.nodes["a"].mustSet("last-write")
		c.stop("b")
		c.stop("c")
		time.Sleep(2 * time.Second) // the lease ends
		c.stop("a")

		paths, err := filepath.Glob(filepath.Join(dir.Path, dir.AOFDirName, "*"))
		requireNoError(t, err)
		var aof []byte
		for _, path := range paths {
			text, err := os.ReadFile(path)
			requireNoError(t, err)
			aof = append(aof, text...)
		}
		if !bytes.Contains(aof, []byte("last-write")) {
			t.Errorf("the AOF is %q", aof)
		}
	})
}
