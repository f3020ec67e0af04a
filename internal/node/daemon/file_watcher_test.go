package daemon

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/settings"
	"repld/internal/redis/server"
)

const watchedConfig = "cluster: shop\nnode: a\ndata: d\nadmin: {socket: /a}\n" +
	"client: {socket: /c, password_file: password, acl_file: users.acl}\n"

// watchedMember records what a fileWatcher tells it.
type watchedMember struct {
	groupMember
	fault    error
	password server.Secret
}

func (m *watchedMember) SetFileFault(err error)  { m.fault = err }
func (*watchedMember) SetHooks(settings.Hooks)   {}
func (*watchedMember) ReloadCertificates() error { return nil }

func (m *watchedMember) SetPasswords(client, _ server.Secret) int {
	m.password = client
	return 0
}

// watched is a group that has started from valid files.
type watched struct {
	*daemon
	t    *testing.T
	dir  string
	told watchedMember
}

func newWatched(t *testing.T) *watched {
	w := &watched{t: t, dir: t.TempDir()}
	w.writeOriginals()
	load := func() (*config.Config, error) {
		return config.Load(config.LoadOptions{File: filepath.Join(w.dir, "repld.yml")})
	}
	c, err := load()
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Logger: slog.New(slog.DiscardHandler), LogLevel: new(slog.LevelVar), FixedProcessors: true}
	w.daemon = &daemon{process: NewProcess(o, c), config: c, load: load, logger: o.Logger, member: &w.told}
	w.setEffectiveConfig(c)
	w.files = newFileWatcher(w.daemon)
	return w
}

func (w *watched) begin() *watched {
	w.files.add(w.daemon, w.process.nextReload())
	w.t.Cleanup(w.files.start())
	return w
}

func (w *watched) writeOriginals() {
	w.write("repld.yml", watchedConfig)
	w.write("password", "one")
	w.write("users.acl", "user u on >token +@read")
}

func (w *watched) write(name, text string) {
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watched) requestReload() error {
	_, err := w.files.serveReload(w.t.Context(), admin.None{}, nil)
	return err
}

func awaitFileCheck() {
	<-time.After(fileCheckInterval)
	synctest.Wait()
}

func TestInvalidFileIsReportedUntilItIsCorrected(t *testing.T) {
	for _, x := range []struct{ file, text, says string }{
		{"repld.yml", watchedConfig + "limts: {}", "limts"},
		{"repld.yml", watchedConfig + "log: {", "not YAML"},
		{"repld.yml", strings.Replace(watchedConfig, "node: a", "node: b", 1), "belongs to node a"},
		{"repld.yml", watchedConfig + "tls: {ca: password, cert: lost.crt, key: password}", "tls"},
		{"users.acl", "user u on >hidden +@raed", "users.acl"},
		{"repld.yml", watchedConfig + "hooks: {on_alarm: notify --token hidden}", "found text"},
		{"repld.yml", watchedConfig + "sentinel: {password:hidden}", "space after the colon"},
		{"repld.yml", watchedConfig + "sentinel:\n  password:hidden", "space after the colon"},
		{"repld.yml", strings.Replace(watchedConfig, "data: d", "data: password/d", 1), "not a directory"},
		{"repld.yml", strings.Replace(watchedConfig, "/c", "password", 1), "not a socket"},
		{"users.acl", "user >hidden on", "has no password"},
		{"users.acl", "user u on hidden", "users.acl"},
		{"password", "hidden\ntwice", "one line"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatched(t).begin()
			awaitFileCheck()
			w.write(x.file, x.text)
			awaitFileCheck()
			unasked := w.told.fault
			for _, err := range []error{unasked, w.requestReload()} {
				if text := fmt.Sprint(err); !strings.Contains(text, x.says) || strings.Contains(text, "hidden") {
					t.Errorf("%q: %v", x.text, err)
				}
			}
			w.writeOriginals()
			if err := w.requestReload(); err != nil || w.told.fault != nil {
				t.Errorf("after undoing %q: %v, %v", x.text, err, w.told.fault)
			}
		})
	}
}

func TestValidEditIsPendingUntilItIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t).begin()
		w.write("password", "two")
		w.write("repld.env", "A=b")
		w.write("repld.yml", watchedConfig+"log: {level: debug, format: json}\ngroups: [{name: default}]")
		const restart = "[log.format groups repld.env]}"
		awaitFileCheck()
		if got := fmt.Sprint(w.pending.Get()); got != "{[client.password_file log.level] "+restart || w.told.password != "" {
			t.Errorf("before the reload: %s, %v", got, w.told.fault)
		}
		err := w.requestReload()
		if got := fmt.Sprint(w.pending.Get()); err != nil || got != "{[] "+restart || w.told.password != "two" {
			t.Errorf("after the reload: %s, %v", got, err)
		}
	})
}

func TestGroupGetsTheReloadThatCameWhileItOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		defer w.files.start()()
		opening := w.process.nextReload()
		w.write("password", "two")
		w.process.Reload()
		synctest.Wait()
		w.files.add(w.daemon, opening)
		if synctest.Wait(); w.told.password != "two" {
			t.Error("the old password is in force")
		}
	})
}

func TestGroupGetsTheReloadThatCameDuringAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		w.write("password", "two")
		w.process.Reload()
		defer w.files.start()()
		w.files.add(w.daemon, w.process.reloadSinceLoad())
		if synctest.Wait(); w.told.password != "two" {
			t.Error("the old password is in force")
		}
		if w.process.reloadSinceLoad() != w.process.nextReload() {
			t.Error("a group that opens later repeats the reload")
		}
	})
}

func TestHangingFileIsAFaultButPipedFileIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		disk := make(chan struct{})
		w.files.load = func() (*config.Config, error) {
			<-disk
			return nil, ErrPiped
		}
		judge := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if synctest.Wait(); w.told.fault == nil {
				t.Error("a stop is judged without the alarm")
			}
		})
		w.begin().files.withRoutes(judge).ServeHTTP(nil, httptest.NewRequest(http.MethodGet, admin.MayStop.Path, nil))
		hanging := w.requestReload()
		close(disk)
		if piped := w.requestReload(); hanging == nil || piped == nil || w.told.fault != nil {
			t.Errorf("hanging: %v; piped: %v; alarm: %v", hanging, piped, w.told.fault)
		}
	})
}

func TestUnchangedFilesAreRarelyParsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, loads := newWatched(t), 0
		w.files.load = func() (*config.Config, error) {
			loads++
			return w.load()
		}
		w.begin()
		for range 2 * maxReportAge / fileCheckInterval {
			awaitFileCheck()
		}
		if loads != 2 {
			t.Errorf("%d loads", loads)
		}
	})
}

func TestBudgetFollowsTheContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		w.process.memory = membudget.New(membudget.Options{Total: 1 << 30})
		w.process.availableMemory = func() int64 { return 300 << 20 }
		w.begin()
		if awaitFileCheck(); w.process.memory.Total() != 300<<20 {
			t.Errorf("the budget is %d", w.process.memory.Total())
		}
	})
}
