//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/datadir"
	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// R20: a start and replctl verify respond to the damage of each entry as its table says.
func TestDamagedEntries(t *testing.T) {
	t.Parallel()
	intact := filepath.Join(t.TempDir(), "data")
	if !serves(t, intact, "SET", "kept", "OK") {
		t.Fatal("a new node does not serve")
	}
	dirs := map[datadir.Level]string{datadir.OfNode: ".", datadir.OfGroup: "groups/default"}
	for level, dir := range dirs {
		requireListed(t, filepath.Join(intact, dir), level)
	}
	for _, e := range datadir.Entries {
		if e.Level == datadir.OfShards || e.Damage == datadir.Nested {
			continue
		}
		data := filepath.Join(t.TempDir(), "data")
		run(t, "cp", "--archive", intact, data)
		damageEntry(t, filepath.Join(data, dirs[e.Level]), e)
		out, err := exec.Command(cluster.Binary(t, "replctl"), "verify", data).CombinedOutput()
		if err == nil && (e.Damage == datadir.Refused || e.Damage == datadir.Repaired) {
			t.Errorf("verify does not report %s:\n%s", e.Pattern, out)
		}
		// Only a peer could repair the log.
		want := e.Damage == datadir.Ignored || (e.Damage == datadir.Repaired && e.Pattern != datadir.Log)
		if got := serves(t, data, "GET", "kept"); got != want {
			t.Errorf("with a damaged %s, the node serves: %t", e.Pattern, got)
		}
	}
}

// R20, R31: the same for a sharded cluster. Removing the file is the remedy.
func TestDamagedEntriesOfShards(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := startWithUnarchivedWrite(t)
	s.kill("a", "b", "c", "d")
	data := s.file("a", "data")
	requireListed(t, data, datadir.OfNode, datadir.OfShards)
	requireListed(t, filepath.Join(data, "group-g1/groups/g1"), datadir.OfGroup)
	for _, e := range datadir.Entries {
		if e.Level != datadir.OfShards || e.Damage == datadir.Nested {
			continue
		}
		var paths []string
		for _, node := range []string{"a", "b", "c"} { // any of them may become the active
			paths = append(paths, damageEntry(t, s.file(node, "data"), e))
		}
		if e.Damage != datadir.Refused {
			continue
		}
		s.await("a", 6, "verify "+data, paths[0])
		s.startAll()
		cluster.Until(t, time.Minute, func() error {
			_, err := s.try("a", 0, "status g1")
			if !strings.Contains(fmt.Sprint(err), filepath.Base(paths[0])) {
				return fmt.Errorf("status does not report %s: %v", paths[0], err)
			}
			return nil
		})
		s.kill("a", "b", "c", "d")
		cluster.Must(t, errors.Join(os.Remove(paths[0]), os.Remove(paths[1]), os.Remove(paths[2])))
	}
	s.startAll()
	s.await("a", 0, "slots status", "")
	s.checkKeys("b")
}

func requireListed(t *testing.T, dir string, levels ...datadir.Level) {
	entries, err := os.ReadDir(dir)
	cluster.Must(t, err)
	for _, e := range entries {
		_, found := datadir.Lookup(strings.TrimSuffix(e.Name(), ".new"), levels...)
		if !found && e.Type() != os.ModeSocket {
			t.Errorf("datadir.Entries lacks %s of %s", e.Name(), dir)
		}
	}
}

// damageEntry overwrites a file, or all files of a directory. It creates what is missing.
func damageEntry(t *testing.T, dir string, e datadir.Entry) (path string) {
	path = filepath.Join(dir, strings.Replace(e.Pattern, "*", "g1", 1))
	files := []string{path}
	if e.Encoding == datadir.Directory {
		cluster.Must(t, os.MkdirAll(path, 0o700))
		if files, _ = filepath.Glob(filepath.Join(path, "*")); files == nil {
			files = []string{filepath.Join(path, "file")}
		}
	}
	for _, file := range files {
		cluster.Must(t, os.RemoveAll(file))
		cluster.Must(t, os.WriteFile(file, bytes.Repeat([]byte("{damaged"), 1024), 0o600))
	}
	return path
}

// serves starts a single node, and reports whether it replies to a command with OK. It returns
// false if the node exits, is held, or refuses the command because of a file.
func serves(t *testing.T, data string, command ...any) (ok bool) {
	config := data + ".yml"
	text := "{cluster: shop, node: a, data: data, disk: {reserve: 1MiB}, wal: {segment_size: 1MiB}, " +
		"client: {forward_wait: 100ms}}"
	cluster.Must(t, os.WriteFile(config, []byte(text), 0o600))
	node := proctest.Start(t, exec.Command(cluster.Binary(t, "repld"), "--config", config))
	cluster.Until(t, time.Minute, func() error {
		client := redis.NewClient(&redis.Options{
			Addr: filepath.Join(data, "client.sock"), MaxRetries: -1, DialerRetries: 1,
		})
		defer client.Close()
		reply, err := client.Do(t.Context(), command...).Text()
		ok = reply == "OK"
		if !node.Alive() || strings.Contains(fmt.Sprint(err), "remove the file") {
			return nil
		}
		if redis.HasErrorPrefix(err, "MASTERDOWN") {
			status, _ := exec.Command(cluster.Binary(t, "replctl"), "status", "--config", config).Output()
			if bytes.Contains(status, []byte("a is held")) {
				return nil
			}
		}
		return err
	})
	if node.Alive() {
		cluster.Must(t, node.Stop(syscall.SIGTERM, time.Minute))
	}
	return ok
}
