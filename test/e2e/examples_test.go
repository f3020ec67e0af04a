//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestExamples runs examples/README.md and docs/operating/clients.md on a cluster made by init,
// with the socket of a standby. The examples are built in a module outside the repository. It then
// kills the active under the job queue.
func TestExamples(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "npm")
	s := newInitCluster(t, "a", "b", "c")
	for name := range s.hosts {
		s.start(name)
	}
	active, standby := s.awaitFailoverReady()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	shell := readerShell{dir: filepath.Dir(s.dir), setup: fmt.Sprintf(`
sed -i 's|=/run/repld/client.sock|=%s.%s.client|' shop/users/app/connection.env
ln -s %q repld; cp -r repld/examples app; cd app; go mod init example.com/app
app=$PWD active_pid=%d`, s.dir, standby, source, s.nodes[active].PID())}

	blocks := slices.DeleteFunc(shellBlocks(t, "docs/operating/clients.md"), func(b shellBlock) bool {
		return strings.Contains(b.commands, "systemctl") // the machine has no systemd
	})
	for i, b := range blocks {
		if strings.HasPrefix(b.commands, "go ") {
			blocks[i].commands = "cd $app\n" + b.commands
		}
	}
	here := strings.NewReplacer("~/shop", s.dir, "~/app", s.dir+"/users/app",
		"192.0.2.12:6379", s.hosts[active]+":"+s.ports["client-port"])
	blocks = append(blocks, shellBlocks(t, "examples/README.md")...)
	for i, b := range blocks {
		blocks[i].commands = here.Replace(b.commands)
	}
	// The submitter has 200 jobs to send when the active is killed, and gets 100 more afterwards.
	out := shell.run(t, append(blocks, shellBlock{commands: `wait
cli() { REDISCLI_AUTH=$REDIS_PASSWORD redis-cli -s $REDIS_SOCKET --user app "$@"; }
finished() { [ $(cli LLEN jobs:done) -ge $1 ]; }
$examples/bin/jobqueue sentinel work worker-1 & first=$!
$examples/bin/jobqueue socket work worker-2 & second=$!
{ seq 101 200; poll finished 101; seq 201 400; kill -9 $active_pid; seq 401 500; } |
  $examples/bin/jobqueue sentinel submit
poll finished 500
diff <(seq 500) <(cli LRANGE jobs:done 0 -1 | cut -d' ' -f1 | sort -n)
[[ $(cli LRANGE jobs:done 0 -1) == *"500 $(printf 500 | sha256sum | cut -d' ' -f1)"* ]]
echo "unfinished: $(cli EXISTS jobs:pending jobs:running:worker-{1,2})"
kill $first; kill $second # both are still running
`}))
	want := []string{s.hosts[active], s.ports["client-port"], "OK", "hello"}
	for n := range 8 {
		want = append(want, fmt.Sprint("visits: ", n+1))
	}
	requireInOrder(t, out, append(want, "unfinished: 0")...)
}

// awaitFailoverReady waits until a standby would take over from the active.
func (s *initCluster) awaitFailoverReady() (active, standby string) {
	c := admin.NewClient(s.socket("a"))
	defer c.Close()
	cluster.Until(s.t, time.Minute, func() error {
		st, err := c.Status(s.t.Context(), false)
		next := admin.ValueOrZero(st.TakeOver).Successors
		if err != nil || st.Active == "" || len(next) == 0 {
			return fmt.Errorf("active %q, successors %v, error %v", st.Active, next, err)
		}
		active, standby = st.Active, next[0]
		return nil
	})
	return active, standby
}
