//go:build e2e

package migration

import (
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/redis/redisconf"
	"repld/test/support/cluster"
	"repld/test/support/netns"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

const secret = "sesame-street"

// site is a machine on which a Redis and repld take turns, at port 6379 and in one directory.
type site struct {
	t            testing.TB
	host, remote *netns.Host
	dir          string
	repld        string // a link to repld that is named redis-server
	env          []string
	password     string
}

func newSite(t testing.TB) *site {
	needRedis(t)
	machines := cluster.Machines(t, "db", "app")
	dir, err := os.MkdirTemp("", "site") // t.TempDir may be too long for a socket's path
	cluster.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &site{t: t, host: machines.Host("db"), remote: machines.Host("app"), dir: dir}
	s.repld = filepath.Join(t.TempDir(), "redis-server")
	cluster.Must(t, os.Symlink(cluster.Binary(t, "repld"), s.repld))
	return s
}

func (s *site) command(program, args string) *exec.Cmd {
	cmd := s.host.Command(program, strings.Fields(args)...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

func (s *site) connect(from *netns.Host, to, password string) *redis.Client {
	c := redis.NewClient(&redis.Options{
		Addr: net.JoinHostPort(to, "6379"), Dialer: from.Dial, Password: password,
		MaxRetries: -1, ReadTimeout: time.Minute,
	})
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// start returns once the server answers PING, as a health check would.
func (s *site) start(program, args string) (*proc.Process, *redis.Client) {
	s.t.Helper()
	p := proctest.Start(s.t, s.command(program, args))
	cluster.Until(s.t, time.Minute, func() error {
		cluster.Must(s.t, p.Check())
		conn, err := s.host.Dial(s.t.Context(), "tcp", "127.0.0.1:6379")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	c := s.connect(s.host, "127.0.0.1", s.password)
	cluster.Until(s.t, time.Minute, func() error { return c.Ping(s.t.Context()).Err() })
	return p, c
}

func (s *site) stop(p *proc.Process) {
	s.t.Helper()
	cluster.Must(s.t, p.Signal(syscall.SIGTERM))
	cluster.Must(s.t, p.WaitSuccess(time.Minute))
}

// requireRefusal returns the output that follows want.
func (s *site) requireRefusal(args, want string) string {
	s.t.Helper()
	p := proctest.Start(s.t, s.command(s.repld, args))
	cluster.Must(s.t, p.Wait(time.Minute))
	_, rest, found := strings.Cut(p.Output(), want)
	if p.State().Success() || !found {
		s.t.Fatalf("%s: %v, want %q", args, p.State(), want)
	}
	return rest
}

func (s *site) write(name, text string) {
	cluster.Must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// files returns the contents of the files that match a pattern.
func (s *site) files(patterns ...string) map[string]string {
	all := map[string]string{}
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(s.dir), pattern)
		for _, name := range names {
			text, err := os.ReadFile(filepath.Join(s.dir, name))
			cluster.Must(s.t, err)
			all[name] = string(text)
		}
	}
	return all
}

// writeDebianConfig writes a redis.conf that includes Debian's, and stays in the site's directory.
func (s *site) writeDebianConfig() {
	stock, err := os.ReadFile("/etc/redis/redis.conf")
	if err != nil {
		testenv.Missing(s.t, "redis-server", "%v", err)
	}
	paths := strings.NewReplacer("/var/lib/redis", s.dir, "\n", "\r\n")
	s.write("stock.conf", paths.Replace(string(stock)))
	s.write("redis.conf", "include stock.conf\nlogfile log\npidfile pid\n")
}

// Each form in which applications start Redis takes over the directory that it gave a real Redis.
func TestStartInPlaceOfRedis(t *testing.T) {
	for name, args := range map[string]string{
		"no arguments": "",
		"queue": "--requirepass " + secret + " --appendonly yes --appendfsync everysec " +
			"--save 60 1 " +
			"--maxmemory-policy noeviction --replica-read-only no --bind 0.0.0.0 --databases 16",
		"cache": "--maxmemory 256mb --maxmemory-policy allkeys-lru --maxmemory-samples 5 " +
			"--loglevel warning",
		"file": "redis.conf --daemonize no",
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.writeDebianConfig()
			if strings.Contains(args, secret) {
				s.password = secret
			}
			p, c := s.start("redis-server", args)
			fill(t, c, 200)
			want := content(t, c)
			policy := c.ConfigGet(t.Context(), "maxmemory-policy").Val()
			version := c.InfoMap(t.Context(), "server").Item("Server", "redis_version")
			runCommands(c, "CONFIG REWRITE")
			s.stop(p)
			files := s.files("*.rdb", "appendonlydir/*")

			p, c = s.start(s.repld, args)
			requireEqual(t, "policy", c.ConfigGet(t.Context(), "maxmemory-policy").Val(), policy)
			requireEqual(t, "imported", content(t, c), want)
			cluster.Must(t, c.Rename(t.Context(), "text", "renamed").Err())
			// No encoding of this stream suits all servers; see rdb.IsNonPortableStreamString.
			if !strings.HasPrefix(version, "7.0") {
				runCommands(c, "DEL edges")
			}
			want = content(t, c)
			p.Kill()
			if strings.Contains(p.Output(), secret) {
				t.Error("the log has the password")
			}
			p, c = s.start(s.repld, args)
			requireEqual(t, "after a kill", content(t, c), want)
			s.stop(p)
			for name, text := range files {
				kept := slices.Collect(maps.Values(s.files("repld.original/*/" + name)))
				if !slices.Equal(kept, []string{text}) {
					t.Errorf("%s was not kept once", name)
				}
			}

			p, c = s.start("redis-server", args)
			requireEqual(t, "back in Redis", content(t, c), want)
			runCommands(c, "SET back again")
			s.stop(p)
			s.requestLoad(args, "has changed since the import")
			_, c = s.start(s.repld, args)
			cluster.Must(t, c.Get(t.Context(), "back").Err())
		})
	}
}

// Redis has crashed inside a transaction, and repld is killed during the import.
func TestImportAfterCrashes(t *testing.T) {
	const args = "--appendonly yes --appendfsync always"
	s := newSite(t)
	p, c := s.start("redis-server", args)
	fill(t, c, 200)
	want := content(t, c)
	s.shell(s.repld + " " + args + " --print-config")
	s.requireRefusal(args, "stop Redis first")
	p.Kill()
	for name, text := range s.files("appendonlydir/*.incr.aof") {
		s.write(name, text+"*1\r\n$5\r\nMULTI\r\n*1\r\n$8\r\nFLUSHALL\r\n*1\r\n$4\r\nEX")
	}
	s.requireRefusal(args+" --aof-load-truncated no", "redis-check-aof")
	p = proctest.Start(t, s.command(s.repld, args))
	cluster.Until(t, time.Minute, func() error {
		if len(s.files("repld.importing/work/data/identity", "repld/identity")) == 0 {
			return fs.ErrNotExist
		}
		return nil
	})
	p.Kill()
	_, c = s.start(s.repld, args)
	requireEqual(t, "imported", content(t, c), want)
}

func TestOtherHostsNeedPasswordOrConsent(t *testing.T) {
	s := newSite(t)
	s.write("repld.password", secret+"\n")
	printed, err := s.command(s.repld, "--requirepass "+secret+" --print-config").Output()
	if err != nil || strings.Contains(string(printed), secret) {
		t.Fatalf("%v\n%s", err, printed)
	}
	s.write("repld.yml", string(printed))
	for _, x := range []struct{ program, args, env, want string }{
		{s.repld, "", "", "DENIED"},
		{s.repld, "--protected-mode no", "", "PONG"},
		{s.repld, "", "REPLD_CLIENT_PROTECTED_MODE=off", "PONG"},
		{s.repld, "--protected-mode no --bind 127.0.0.1 -192.0.2.99", "", "refused"},
		{s.repld, "", "REDIS_PASSWORD=" + secret, "NOAUTH"},
		{s.repld, "", "REDIS_PASSWORD_FILE=repld.password", "NOAUTH"},
		{cluster.Binary(t, "repld"), "--config repld.yml", "", "NOAUTH"},
	} {
		s.env = strings.Fields(x.env)
		if x.want == "NOAUTH" {
			s.password = secret
		}
		p, _ := s.start(x.program, x.args)
		got, _ := s.remote.Command("redis-cli", "-h", s.host.IP, "PING").CombinedOutput()
		if !strings.Contains(string(got), x.want) {
			t.Errorf("%s %s: %s, want %s", x.env, x.args, got, x.want)
		}
		if name, _, _ := strings.Cut(x.env, "="); strings.HasPrefix(name, "REDIS_") {
			s.awaitOutput(p, "the password in "+name)
		}
		if s.password == "" {
			s.awaitOutput(p, "read and change all data")
		} else {
			cluster.Must(t, s.connect(s.remote, s.host.IP, secret).Ping(t.Context()).Err())
		}
		s.stop(p)
	}
}

func TestDaemonizeReturnsOnceNodeServes(t *testing.T) {
	s := newSite(t)
	s.writeDebianConfig()
	t.Cleanup(func() {
		if pid, _ := strconv.Atoi(strings.TrimSpace(s.files("pid")["pid"])); pid > 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	start := s.command(s.repld, "redis.conf -")
	start.Stdin = strings.NewReader("save 77 7")
	if out, err := start.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c := s.connect(s.host, "127.0.0.1", "")
	cluster.Must(t, c.Set(t.Context(), "a", "b", 0).Err())
	if got := c.ConfigGet(t.Context(), "save").Val()["save"]; !strings.Contains(got, "77 7") {
		t.Errorf("standard input has not reached the background process: save %q", got)
	}
	s.requireRefusal("redis.conf", "in use by another process")
	if got := s.files("log", "pid"); got["pid"] == "" || !strings.Contains(got["log"], "Ready to") {
		t.Error(got)
	}
	runCommands(c, "SHUTDOWN")
	cluster.Until(t, time.Minute, func() error {
		if _, err := os.Stat(filepath.Join(s.dir, "pid")); err == nil {
			return fs.ErrExist
		}
		return nil
	})
}

// Each parameter is known, and its default is accepted unless repld cannot promise the same.
func TestEveryParameterHasAnOutcome(t *testing.T) {
	all, err := newServer(t).ConfigGet(t.Context(), "*").Result()
	if err != nil || len(all) < 100 {
		t.Fatal(all, err)
	}
	for name, value := range all {
		_, err := redisconf.Translate([]string{"--" + name, value}, "/", new(redisconf.Input))
		refused := name == "hide-user-data-from-log" &&
			strings.Contains(fmt.Sprint(err), "supported")
		if err != nil && !refused {
			t.Error(err)
		}
	}
}
