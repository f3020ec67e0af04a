//go:build e2e

package clients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// Sidekiq keeps one address and password, while its Redis is replaced by repld redis-server, gets
// two standbys as the manual describes, fails over, and gets a third. Jobs wait across each step.
func TestQueueFromRedisToCluster(t *testing.T) {
	testenv.Long(t)
	const password = "sesame"
	t.Setenv("REDIS_PASSWORD", password)
	sidekiq := queueLibrary{
		[]string{"ruby", "rb/jobs.rb"},
		[]string{testenv.Program(t, "sidekiq"), "-r", "./rb/jobs.rb"},
	}
	dir := t.TempDir()
	hosts := map[string]string{
		"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3", "d": "127.0.0.4",
	}
	_, port, _ := net.SplitHostPort(cluster.FreeAddr(t))
	_, peerPort, _ := net.SplitHostPort(cluster.FreeAddr(t))
	command := func(node, program, args string) *exec.Cmd {
		cmd := exec.Command(program, strings.Fields(args)...)
		cmd.Dir = filepath.Join(dir, node)
		cluster.Must(t, os.MkdirAll(cmd.Dir, 0o700))
		return cmd
	}
	replctl := func(node, args string) {
		t.Helper()
		out, err := command(node, cluster.Binary(t, "replctl"), args).CombinedOutput()
		if err != nil {
			t.Fatalf("replctl %s: %v\n%s", args, err, out)
		}
	}
	options := func(node string) string {
		return fmt.Sprintf(" --bind %s --port %s --requirepass %s", hosts[node], port, password)
	}
	repld := cluster.Binary(t, "repld")
	startMember := func(node, args string) *proc.Process {
		cmd := command(node, repld, args)
		cmd.Env = append(os.Environ(), "REPLD_CONFIG=../redis/"+node+"/repld.yml",
			"REPLD_LISTEN="+hosts[node]+":"+peerPort, "REPLD_ADMIN_HTTP=") // they share a machine
		return proctest.Start(t, cmd)
	}
	awaitWaitingJobs := func(node string, n int64) {
		t.Helper()
		c := redis.NewClient(&redis.Options{Addr: hosts[node] + ":" + port, Password: password})
		defer c.Close()
		cluster.Until(t, limit, func() error {
			if got, err := c.LLen(t.Context(), "queue:default").Result(); err != nil || got != n {
				return fmt.Errorf("%s has %d jobs, want %d: %v", node, got, n, err)
			}
			return nil
		})
	}

	a := proctest.Start(t, command("a", testenv.Program(t, "redis-server"), options("a")))
	awaitWaitingJobs("a", 0)
	addr := hosts["a"] + ":" + port
	apps := startProducers(t, map[string]queueLibrary{"Sidekiq": sidekiq}, dir, addr)
	awaitWaitingJobs("a", maxPendingJobs)
	work := func(after string) {
		awaitWaitingJobs("a", maxPendingJobs)
		stop := apps.startWorkers(addr)
		apps.goOn(after)
		apps.drain(t)
		stop()
		apps.addJobs()
		awaitWaitingJobs("a", maxPendingJobs)
	}

	cluster.Must(t, a.Stop(syscall.SIGTERM, limit))
	a = proctest.Start(t, command("a", repld, "redis-server"+options("a")))
	work("the import")

	replctl("", "init redis a=127.0.0.1 b=127.0.0.2 c=127.0.0.3 --redis-server --port "+peerPort)
	startMember("b", "redis-server"+options("b"))
	startMember("c", "redis-server"+options("c"))
	cluster.Must(t, a.Stop(syscall.SIGTERM, limit))
	a = startMember("a", "redis-server --dir .."+options("a")) // not the directory with its data
	cluster.Until(t, limit, func() error {
		out, _ := command("", cluster.Binary(t, "replctl"), "status").CombinedOutput()
		if !strings.Contains(string(out), "the directory that it had without peers") {
			return fmt.Errorf("the status is %s", out)
		}
		return nil
	})
	a.Kill()
	a = startMember("a", "redis-server"+options("a"))
	cluster.Until(t, limit, func() error { // the guide's step for much data
		return runQuietly(command("a", cluster.Binary(t, "replctl"), "promote a --sync 0"))
	})
	awaitWaitingJobs("a", maxPendingJobs)
	replctl("a", "wait --nodes --timeout 1m")
	cluster.Until(t, limit, func() error { // it fails unless a standby would take over
		return command("a", cluster.Binary(t, "replctl"), "status").Run()
	})

	a.Kill()
	awaitWaitingJobs("b", maxPendingJobs)
	a = startMember("a", "redis-server"+options("a"))
	work("a failover")

	// The backup jobs on that machine go on, although its node is now a standby.
	job := command("a", "sh", "-exc")
	job.Args = append(job.Args, `cli="redis-cli -p `+port+` -a `+password+`"
		printf 'MULTI\nSET after-failover 1\nBGSAVE\nEXEC\n' | $cli
		until $cli INFO | grep rdb_bgsave_in_progress:0; do sleep 0.1; done
		$cli -3 INFO | grep rdb_saves:1
		$cli --rdb ../sync.rdb
		`+cluster.Binary(t, "replctl")+` export ../export.rdb
		for f in dump.rdb ../*.rdb; do redis-check-rdb $f; grep -c after-failover $f; done`)
	cluster.Must(t, runQuietly(job))

	// Without its settings, it names them, and does not load a file as a second cluster.
	a.Kill()
	a = proctest.Start(t, command("a", repld, "redis-server"+options("a")))
	cluster.Until(t, limit, func() error {
		reply, _ := command("a", "redis-cli", "-p "+port+" -a "+password+" SET k v").Output()
		if !strings.Contains(string(reply), "REPLD_CONFIG") {
			return fmt.Errorf("the reply is %q", reply)
		}
		return nil
	})
	a.Kill()
	cluster.Must(t, command("a", "touch", "dump.rdb.load").Run())
	a = proctest.Start(t, command("a", repld, "redis-server"+options("a")))
	if err := a.Wait(limit); err != nil || !strings.Contains(a.Output(), "Restore a backup") {
		t.Fatal(err, a.Output())
	}
	cluster.Must(t, os.Mkdir(filepath.Join(dir, "saved"), 0o700))
	cluster.Must(t, command("a", "mv", "dump.rdb.load dump.rdb repld/redis-files ../saved").Run())
	startMember("a", "redis-server"+options("a"))
	awaitWaitingJobs("a", maxPendingJobs)
	cluster.Must(t, command("a", "redis-cli", "-e -p "+port+" -a "+password+" FLUSHALL").Run())
	replctl("a", "import ../saved/dump.rdb")

	replctl("", "init redis --add d="+hosts["d"])
	startMember("d", "redis-server"+options("d"))
	replctl("b", "node add d --timeout 1m --addr "+hosts["d"]+":"+peerPort)
	awaitWaitingJobs("d", maxPendingJobs)
}

func TestFixtureOfNpmStartsIt(t *testing.T) {
	link := filepath.Join(t.TempDir(), "redis-server")
	cluster.Must(t, os.Symlink(cluster.Binary(t, "repld"), link))
	_, port, _ := net.SplitHostPort(cluster.FreeAddr(t))
	argv := npm(t, "fixture.cjs", link, port)
	if argv == nil {
		return // npm has reported it
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = filepath.Dir(link)
	p := proctest.Start(t, cmd)
	if err := p.WaitSuccess(limit); err != nil || !strings.Contains(p.Output(), "done") {
		t.Fatal(err, p.Output())
	}
}
