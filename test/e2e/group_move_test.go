//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/proc"
)

// twoShards is a cluster of the nodes a, b and c with the groups g1 and g2, and a spare node d.
type twoShards struct {
	*initCluster
	seeds []string
}

// pairsAndWitnesses are the flags of init that give each group two data nodes and a witness.
const pairsAndWitnesses = "--copies 2 --allow-one-copy"

func newTwoShards(t *testing.T, initFlags ...string) *twoShards {
	s := &twoShards{initCluster: &initCluster{t: t, dir: filepath.Join(t.TempDir(), "shop"), nodes: map[string]*proc.Process{}}}
	port := func() string { return strings.Split(cluster.FreeAddr(t), ":")[1] }
	first, second := port(), port()
	s.ctl("a", 0, "init shop a=127.0.0.2 b=127.0.0.3 c=127.0.0.4 --shards 2 "+strings.Join(initFlags, " "),
		"--dir", s.dir, "--port", port(), "--sentinel-port", port(), "--archive", "file://"+t.TempDir())
	s.ctl("a", 0, "init shop --add d=127.0.0.5", "--dir", s.dir)
	s.seeds = []string{"127.0.0.3:" + first, "127.0.0.3:" + second}
	for i, node := range []string{"a", "b", "c", "d"} {
		tcp := fmt.Sprintf(`tcp: "127.0.0.%d:`, i+2)
		s.edit(node, tcp+`6379"`, tcp+first+`"`, "")
		s.edit(node, tcp+`6380"`, tcp+second+`"`, "disk: {reserve: 1MiB}\nwal: {segment_size: 1MiB}\n")
		s.edit(node, "/var/lib/repld", "data", "")
		s.edit(node, "/run/repld/client.sock", "client.sock", "")
	}
	return s
}

func (s *twoShards) try(node string, code int, command string, more ...string) (string, error) {
	args := append(strings.Fields(command), "--socket", s.socket(node), "--timeout", "90s")
	cmd := exec.Command(cluster.Binary(s.t, "replctl"), append(args, more...)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		return "", fmt.Errorf("%s on %s: %v, want exit code %d\n%s", command, node, err, code, out)
	}
	return string(out), nil
}

func (s *twoShards) ctl(node string, code int, command string, more ...string) {
	s.t.Helper()
	out, err := s.try(node, code, command, more...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Logf("%s$ replctl %s\n%s", node, command, out)
}

// await repeats a command until it has the exit code and prints text.
func (s *twoShards) await(node string, code int, command, text string) {
	s.t.Helper()
	cluster.Until(s.t, time.Minute, func() error {
		out, err := s.try(node, code, command)
		if err == nil && !strings.Contains(out, text) {
			return fmt.Errorf("%s lacks %q:\n%s", command, text, out)
		}
		return err
	})
}

func (s *twoShards) startAll() {
	for _, node := range []string{"a", "b", "c", "d"} {
		s.start(node)
	}
}

func (s *twoShards) kill(nodes ...string) {
	for _, node := range nodes {
		s.nodes[node].Kill()
	}
}

func (s *twoShards) client() *redis.ClusterClient {
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: s.seeds, Username: "app", Password: s.password("app"), TLSConfig: s.tls("app")})
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// write sets keys with a prefix until stop is called, which returns the acknowledged ones.
func (s *twoShards) write(prefix string) (stop func() []string) {
	ctx, cancel := context.WithCancel(s.t.Context())
	c := s.client()
	var keys []string
	var writer sync.WaitGroup
	writer.Go(func() {
		for i, pace := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; i++ {
			if key := fmt.Sprint(prefix, i); c.Set(ctx, key, key, 0).Err() == nil {
				keys = append(keys, key)
			} else {
				c.ReloadState(ctx)
			}
			<-pace
		}
	})
	return func() []string {
		cancel()
		writer.Wait()
		return keys
	}
}

func (s *twoShards) checkKeys(keys ...string) {
	s.t.Helper()
	if len(keys) == 0 {
		s.t.Fatal("no write was acknowledged")
	}
	c := s.client()
	for _, key := range keys {
		if got, err := c.Get(s.t.Context(), key).Result(); got != key {
			s.t.Fatalf("GET %s = %q, %v", key, got, err)
		}
	}
}

// checkPublish publishes on g2 and receives on g1, which own the keys "a" and "b".
func (s *twoShards) checkPublish() {
	s.t.Helper()
	ctx, c := s.t.Context(), s.client()
	sub := c.Subscribe(ctx, "b")
	defer func() { _ = sub.Close() }()
	_, subscribeErr := sub.ReceiveTimeout(ctx, time.Minute)
	other, err := c.MasterForKey(ctx, "a")
	if err := errors.Join(subscribeErr, err); err != nil {
		s.t.Fatal(err)
	}
	publishErr := other.Publish(ctx, "b", "hello").Err()
	got, err := sub.ReceiveTimeout(ctx, 20*time.Second)
	if m, ok := got.(*redis.Message); !ok || m.Payload != "hello" {
		s.t.Fatalf("received %v: %v", got, errors.Join(publishErr, err))
	}
}

// TestGroupMove moves a group under load while its active is killed, restarts all nodes with
// unchanged files, and moves the group back.
func TestGroupMove(t *testing.T) {
	t.Parallel()
	s := newTwoShards(t)
	s.startAll()
	s.await("d", 0, "slots status", "")
	s.await("d", 0, "status", "8192-16383")
	s.ctl("d", 5, "switchover --group g1") // d is not trusted with data yet
	s.await("c", 0, "switchover a --group g1", "")
	stop := s.write("out")
	s.ctl("c", 0, "group move g1 --from a --to d --plan")

	moved := make(chan error, 1)
	go func() {
		out, err := s.try("c", 0, "group move g1 --from a --to d")
		_, _ = fmt.Fprint(t.Output(), out)
		moved <- err
	}()
	api := admin.NewClient(s.socket("c"))
	defer api.Close()
	cluster.Until(t, time.Minute, func() error {
		p, err := api.Placement(t.Context())
		if err == nil && len(p.Groups[0].Members) < 4 {
			return errors.New("the move has not begun")
		}
		return err
	})
	s.kill("a")
	if err := <-moved; err != nil {
		t.Fatal(err)
	}
	keys := stop()

	s.kill("b", "c", "d")
	s.startAll()
	s.await("a", 0, "slots status", "b, c, d\n")
	s.await("d", 0, "group move g1 --from a --to d", "has already moved")
	// The killed active may have logged a write that it had not sent yet.
	again, _ := s.try("d", 0, "group move g1 --from a --to d")
	if left, err := os.ReadDir(s.file("a", "data/removed/g1")); err != nil || (len(left) > 0) != strings.Contains(again, "the group lacks its records") {
		t.Errorf("the copy on a was not deleted: %v, %v", left, err)
	}
	s.await("a", 0, "switchover d --group g1", "")
	stop = s.write("back")
	s.ctl("d", 0, "group move g1 --from d --to a --drain 0s")
	s.checkKeys(append(keys, stop()...)...)
	s.checkPublish()
	s.ctl("a", 0, "slots status")
}

// TestLostShard checks that a group without its volumes refuses clients until it is restored, or
// an operator gives its keys up.
func TestLostShard(t *testing.T) {
	t.Parallel()
	s := newTwoShards(t)
	s.startAll()
	s.await("b", 0, "slots status", "")
	if err := s.client().Set(t.Context(), "b", "b", 0).Err(); err != nil {
		t.Fatal(err)
	}
	s.ctl("c", 0, "backup create")
	loseGroup := func() {
		s.kill("a", "b", "c", "d")
		for node := range s.nodes {
			if err := os.RemoveAll(s.file(node, "data/group-g1")); err != nil {
				t.Fatal(err)
			}
		}
	}

	loseGroup()
	s.ctl("a", 0, "restore --in-place --latest --group g1", "--config", s.file("a", "repld.yml"), s.file("a", "data/group-g1"))
	s.startAll()
	s.await("a", 0, "promote a --group g1", "")
	s.await("b", 0, "slots status", "")
	s.checkKeys("b")

	loseGroup()
	s.startAll()
	s.await("b", 0, "promote b --group g1 --bootstrap", "") // the archive prevents an election
	s.await("b", 4, "slots status", "has lost its data")
	if err := s.client().Get(t.Context(), "b").Err(); !strings.Contains(fmt.Sprint(err), "has lost its data") {
		t.Fatalf("GET of a lost key: %v", err)
	}
	s.ctl("b", 5, "slots init g1")
	s.ctl("b", 0, "slots init g1 --allow-data-loss")
	s.await("b", 0, "slots status", "")
	if err := s.client().Get(t.Context(), "b").Err(); !errors.Is(err, redis.Nil) {
		t.Fatalf("GET after slots init: %v", err)
	}
}
