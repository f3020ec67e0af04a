//go:build integration && linux

package server_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"repld/client"
	"repld/internal/operate/admin"
	"repld/server"
	"repld/test/support/cluster"
)

func TestThreeNodesStartAgainWithoutLeak(t *testing.T) {
	// A read cache is mapped whole, and takes five sixths of state.cache.
	const readCache = 640 << 20
	all := configure(t, "state: {cache: 768MiB}\nlimits: {memory: 4GiB, stall: 30s}\n", "a", "b", "c")
	goroutines, files := goleak.IgnoreCurrent(), descriptors(t)
	_, mapped := memoryInUse(t)
	var firstHeap int64
	var kept []*server.Node // a program may keep them
	for round := range int64(2) {
		start(all...)
		for i, m := range all {
			kept = append(kept, m.Node)
			m.do("SETRANGE", m.name, 1<<20, "x")
			if got, want := m.do("INCR", "count"), 3*round+int64(i)+1; got != want {
				t.Fatalf("count %v, want %d", got, want)
			}
		}
		if _, running := memoryInUse(t); running-mapped < 2*readCache {
			t.Fatalf("three nodes have mapped only %d bytes, so no leak would show", running-mapped)
		}
		stop(all...)

		cluster.Until(t, limit, func() error {
			heap, left := memoryInUse(t)
			opened := descriptors(t)
			maps.DeleteFunc(opened, func(fd, file string) bool { return files[fd] == file })
			switch {
			case len(opened) > 0:
				return fmt.Errorf("files are still open: %v", opened)
			case left-mapped > readCache/2:
				return fmt.Errorf("%d more bytes are mapped", left-mapped)
			case round == 0: // it has filled the tables that all nodes share
				firstHeap = heap
			case heap-firstHeap > 2<<20:
				return fmt.Errorf("the heap has grown from %d to %d bytes", firstHeap, heap)
			}
			return goleak.Find(goroutines)
		})
	}
	runtime.KeepAlive(kept)
}

// memoryInUse returns the bytes of the live heap, and those that are mapped outside Go's runtime.
func memoryInUse(t *testing.T) (heap, mapped int64) {
	runtime.GC()
	runtime.GC() // a pool keeps its values for one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	status, err := os.ReadFile("/proc/self/status")
	cluster.Must(t, err)
	kiB, err := strconv.ParseInt(string(regexp.MustCompile(`VmData:\s*(\d+)`).FindSubmatch(status)[1]), 10, 64)
	cluster.Must(t, err)
	return int64(stats.HeapAlloc), kiB<<10 - int64(stats.Sys)
}

// processSettings describes what the daemon changes in its process.
func processSettings() string {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	umask := syscall.Umask(0)
	syscall.Umask(umask)
	_, profiles := http.DefaultServeMux.Handler(httptest.NewRequest("GET", "/debug/pprof/", nil))
	return fmt.Sprintf("GOGC %d, GOMEMLIMIT %d, GOMAXPROCS %d, umask %o, logger %p, key %q, profiles %q",
		samples[0].Value.Uint64(), samples[1].Value.Uint64(), runtime.GOMAXPROCS(0), umask,
		slog.Default(), os.Getenv("AZURE_STORAGE_KEY"), profiles)
}

func TestNodeLeavesTheProcessAlone(t *testing.T) {
	t.Setenv("REPLD_DATA", filepath.Join(t.TempDir(), "other"))
	t.Setenv("AZURE_STORAGE_KEY", "")
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "")
	a := configure(t, "limits: {processors: 1, memory: 256MiB, stall: 30s}\n", "a")[0]
	cluster.Must(t, os.WriteFile(filepath.Join(a.dir, "repld.env"), []byte("AZURE_STORAGE_KEY=a2V5\n"), 0o600))
	before := processSettings()
	start(a)
	a.do("SET", "k", "v")
	c := a.admin()
	defer c.Close()
	_, err := admin.Reload.Call(t.Context(), c, admin.None{}, nil)
	cluster.Must(t, err)
	if now := processSettings(); now != before || !strings.HasSuffix(now, `profiles ""`) {
		t.Errorf("before: %s\nnow:    %s", before, now)
	}
	if log := a.log.String(); !strings.Contains(log, "AZURE_STORAGE_KEY") || strings.Contains(log, "a2V5") {
		t.Error("the log must name the unused variable, without its value")
	}
	stop(a)
}

func TestClientFollowsReloadedPassword(t *testing.T) {
	a := configure(t, "", "a")[0]
	text, err := os.ReadFile(a.file)
	cluster.Must(t, err)
	text = []byte(strings.Replace(string(text), "client: {", "client: {password_file: password, ", 1))
	cluster.Must(t, os.WriteFile(a.file, text, 0o600))
	cluster.Must(t, os.WriteFile(filepath.Join(a.dir, "password"), []byte("the first password"), 0o600))
	start(a)
	store, err := client.New(a.ClientOptions())
	cluster.Must(t, err)
	defer store.Close()
	_, err = store.Do(t.Context(), "before", "INCR", "count")
	cluster.Must(t, err)

	cluster.Must(t, os.WriteFile(filepath.Join(a.dir, "password"), []byte("the second password"), 0o600))
	c := a.admin()
	defer c.Close()
	_, err = admin.Reload.Call(t.Context(), c, admin.None{}, nil)
	cluster.Must(t, err)
	if count, err := store.Do(t.Context(), "after", "INCR", "count"); count != int64(2) {
		t.Errorf("count %v, %v", count, err)
	}
}

func TestFilesArePrivateUnderAnyUmask(t *testing.T) {
	for umask, settings := range map[int]string{
		0o022: "groups: [{name: default}, {name: other}]\n",
		0:     "archive: {url: 'file://DIR/data/archive'}\ntoken: {path: DIR/data/token}\n",
	} {
		t.Run(fmt.Sprintf("%03o", umask), func(t *testing.T) {
			defer syscall.Umask(syscall.Umask(umask))
			a := configure(t, settings+"limits: {stall: 30s}\n", "a")[0]
			data := filepath.Join(a.dir, "data")
			cluster.Must(t, os.Mkdir(data, 0o755)) // so it does not hide what is in it
			if umask == 0 {
				cluster.Must(t, os.Mkdir(filepath.Join(data, "archive"), 0o700))
				cluster.Must(t, os.Mkdir(filepath.Join(data, "token"), 0o700))
			}
			start(a)
			if umask == 0 {
				a.do("SET", "k", "v")
				c := a.admin()
				defer c.Close()
				_, err := admin.Backup.Call(t.Context(), c, admin.BackupRequest{}, nil)
				cluster.Must(t, err)
			}
			checkPrivate(t, data)
			stop(a)
			checkPrivate(t, data)
		})
	}
}

// checkPrivate checks the modes of everything below dir.
func checkPrivate(t *testing.T, dir string) {
	t.Helper()
	files := 0
	cluster.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) || path == dir {
			return nil
		} else if err != nil {
			return err
		}
		files++
		forbidden := fs.FileMode(0o077)
		if info.Mode().Type() == fs.ModeSocket && info.Name() != "admin.sock" {
			forbidden = 0o007 // client.socket_mode admits the group
		}
		if info.Mode()&forbidden != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	}))
	if files < 10 {
		t.Errorf("%s has only %d files", dir, files)
	}
}

func TestSecondNodeCannotUseTheSameDirectory(t *testing.T) {
	a := configure(t, "limits: {stall: 30s}\n", "a")[0]
	start(a)
	cluster.Must(t, os.Symlink(a.dir, a.dir+"-link"))
	for _, dir := range []string{a.dir, a.dir + "-link"} {
		o := a.options()
		o.ConfigFile = filepath.Join(dir, "repld.yml")
		if _, err := server.Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), "data directory") {
			t.Errorf("a second start in %s: %v", dir, err)
		}
	}
	a.do("SET", "k", "v")
	stop(a)
}

func TestStartFailsIfThePortForPeersIsInUse(t *testing.T) {
	const shard = "  - {name: %s, slots: %s, nodes: [a, b, c], client: {tcp: %q}}\n"
	shards := "slot_space: s\ngroups:\n" + fmt.Sprintf(shard, "one", "0-99", cluster.FreeAddr(t)) +
		fmt.Sprintf(shard, "two", "100-16383", cluster.FreeAddr(t))
	for _, settings := range []string{"", "groups: [{name: one}, {name: two}]\n", shards} {
		a := configure(t, settings, "a", "b", "c")[0]
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", a.addr)
		cluster.Must(t, err)
		for range 5 {
			if _, err := server.Start(t.Context(), a.options()); !errors.Is(err, syscall.EADDRINUSE) {
				t.Fatalf("with %q: got %v", settings, err)
			}
		}
		cluster.Must(t, l.Close())
		start(a)
		stop(a)
	}
}

func TestCauseOfTheStopIsNoFailureOfTheNode(t *testing.T) {
	for _, settings := range []string{"", "groups: [{name: one}, {name: two}]\n"} {
		ctx, stop := context.WithCancelCause(t.Context())
		n, err := server.Start(ctx, configure(t, settings, "a")[0].options())
		cluster.Must(t, err)
		stop(server.ErrRemoved) // of another node in the same errgroup
		if err := n.Wait(); err != nil {
			t.Errorf("with %q: %v", settings, err)
		}
	}
}

func TestStopDuringRecoveryLeavesNothingOpen(t *testing.T) {
	a := configure(t, "limits: {stall: 30s}\n", "a")[0]
	hung, release := a.hangAt("memory budget")
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-hung
		cancel()
		release()
	}()
	node, err := server.Start(ctx, a.options())
	if err == nil {
		err = node.Wait()
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	start(a)
	a.do("SET", "k", "v")
	stop(a)
}

func TestStartNamesWhatIsWrongWithTheConfiguration(t *testing.T) {
	for file, want := range map[string]string{
		"":                                     "ConfigFile",
		filepath.Join(t.TempDir(), "no.yml"):   "no.yml",
		configure(t, "sink: 1\n", "a")[0].file: "sink",
	} {
		_, err := server.Start(t.Context(), server.Options{ConfigFile: file})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %q: %v", file, err)
		}
	}
}
