//go:build e2e

package swarm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// server is a connection to repld or Redis.
type server struct {
	t      *testing.T
	client *redis.Client
}

func connect(t *testing.T, socket string) *server {
	s := &server{t, redis.NewClient(&redis.Options{Network: "unix", Addr: socket, Protocol: 2, PoolSize: 1,
		MaxRetries: -1, ReadTimeout: patience, DisableIdentity: true})}
	t.Cleanup(func() { _ = s.client.Close() })
	return s
}

// shortDir is t.TempDir with a path that is short enough for sockets.
func shortDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "swarm")
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func startRedis(t *testing.T, args ...string) *server {
	s := connect(t, proctest.Redis(t, testenv.Program(t, "redis-server"), args...))
	s.await("PING")
	return s
}

// goldenNode is a node of test/golden/c37610b-keys, run by this version.
type goldenNode struct {
	t       *testing.T
	dir     string
	process *proc.Process
}

func unpackGolden(t *testing.T, name string) *goldenNode {
	n := &goldenNode{t: t, dir: shortDir(t)}
	archive := "../golden/c37610b-keys/" + name + ".tar.gz"
	if out, err := exec.Command("tar", "-xzf", archive, "--no-same-owner", "-C", n.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return n
}

// restart kills the node if it runs, starts it, and returns once it accepts writes.
func (n *goldenNode) restart() *server {
	if n.process != nil {
		n.process.Kill()
	}
	cmd := exec.Command(cluster.Binary(n.t, "repld"), "--config", "a.yml")
	cmd.Dir = n.dir
	n.process = proctest.Start(n.t, cmd)
	s := connect(n.t, filepath.Join(n.dir, "a", "client.sock"))
	s.await("DEL", "nothing")
	return s
}

func (n *goldenNode) adminSocket() string { return filepath.Join(n.dir, "a", "admin.sock") }

// startSingle starts the only node of the cluster "copy" on dir/data, with the file dir/repld.yml.
func startSingle(t *testing.T, dir, settings string) *server {
	config, socket := filepath.Join(dir, "repld.yml"), filepath.Join(dir, "client.sock")
	check(t, os.WriteFile(config, fmt.Appendf(nil, `cluster: copy
node: z
data: %s/data
client: {socket: %s, standby_reads: true}
wal: {segment_size: 4MiB}
disk: {reserve: 0}
%s
`, dir, socket, settings), 0o600))
	proctest.Start(t, exec.Command(cluster.Binary(t, "repld"), "--config", config))
	cluster.Until(t, patience, func() error { _, err := os.Stat(socket); return err })
	s := connect(t, socket)
	s.await("PING")
	return s
}

// replctl runs the program and returns what it prints and its exit code.
func replctl(t *testing.T, args ...string) (stdout, stderr string, code int) {
	var out, errOut strings.Builder
	cmd := exec.CommandContext(t.Context(), cluster.Binary(t, "replctl"), args...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

func mustReplctl(t *testing.T, args ...string) string {
	t.Helper()
	out, errOut, code := replctl(t, args...)
	if code != 0 {
		t.Fatalf("replctl %q exits with %d:\n%s%s", args, code, out, errOut)
	}
	return out
}

// await repeats a command until it succeeds.
func (s *server) await(args ...any) {
	s.t.Helper()
	cluster.Until(s.t, patience, func() error { return s.client.Do(s.t.Context(), args...).Err() })
}

// run sends steps in one pipeline and returns the reply to each. Errors are replies too.
func (s *server) run(steps ...step) (replies []any) {
	pipe := s.client.Pipeline()
	var last []*redis.Cmd
	for _, st := range steps {
		commands := st.commands
		if len(commands) > 1 {
			commands = slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
		}
		cmd := pipe.Do(s.t.Context(), "SELECT", st.db)
		for _, c := range commands {
			args := make([]any, len(c))
			for i := range c {
				args[i] = c[i]
			}
			cmd = pipe.Do(s.t.Context(), args...)
		}
		last = append(last, cmd)
	}
	_, _ = pipe.Exec(s.t.Context()) // each command has its own error
	for _, cmd := range last {
		reply, err := cmd.Result()
		if err != nil && !errors.Is(err, redis.Nil) {
			reply = err
		}
		replies = append(replies, reply)
	}
	return replies
}

func (s *server) do(db int, args ...string) any { return s.run(step{db, [][]string{args}})[0] }

// text renders a reply. Redis keeps the sign of the score -0 in large sorted sets only.
func text(reply any) string {
	if _, ok := reply.([]any); ok {
		return fmt.Sprintf("%q", texts(reply))
	}
	if reply == "-0" {
		return "0"
	}
	return fmt.Sprint(reply)
}

// items returns the items of an array; any other reply, such as an error, is its only item.
func items(reply any) []any {
	if list, ok := reply.([]any); ok {
		return list
	}
	return []any{reply}
}

func texts(reply any) (list []string) {
	for _, item := range items(reply) {
		list = append(list, text(item))
	}
	return list
}
