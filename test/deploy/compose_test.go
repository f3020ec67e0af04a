//go:build e2e

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// TestCompose starts the documented cluster and replaces the active's container under writes. It
// then deletes all volumes, and restores them.
func TestCompose(t *testing.T) {
	need(t, "docker-compose", "redis-cli")
	withImage(t, func(t *testing.T, _ string) {
		if _, err := try("replctl", "status", "--ping", "--socket", "/run/none"); err == nil {
			t.Error("the health check passes without a node")
		}
		const engine = "unix:///run/podman.sock"
		t.Setenv("DOCKER_HOST", engine)
		t.Setenv("COMPOSE_PROJECT_NAME", "test")
		proctest.Start(t, exec.Command("podman", "system", "service", "--time=0", engine))
		eventually(t, "podman", "--url", engine, "version")
		dir := t.TempDir()
		onFailure(t, "podman ps -a; podman logs --names --tail 30 $(podman ps -aq)")
		container := func(node string) string {
			return run(t, "podman", "ps", "-q", "--filter", "label=com.docker.compose.service="+node)
		}

		run(t, "cp", "../../deploy/compose.yaml", dir)
		shell(t, dir, documented(t, "containers.md", "Compose"))

		// Resolve names like a container of the same network.
		dns := run(t, "podman", "network", "inspect", "test_default", "--format", "{{(index .Subnets 0).Gateway}}")
		must(t, os.WriteFile("/etc/resolv.conf", []byte("nameserver "+dns+"\n"), 0o644))
		o := appOptions(t, dir)
		o.MasterName, o.Addrs = "shop", []string{"a:26379", "b:26379", "c:26379"}
		w := startWriter(t, redis.NewUniversalClient(o), 10*time.Millisecond)
		w.verify(t, "the start")

		// The service app is only a model. This client has its volume and group, and another user.
		socket := run(t, "podman", "volume", "inspect", "test_socket", "--format", "{{.Mountpoint}}")
		throughAgent := func() {
			t.Helper()
			until(t, func() error {
				out, err := try("env", "--chdir", socket, "setpriv", "--reuid=1234", "--regid=1234", "--groups=10001",
					"redis-cli", "-s", "redis.sock", "SET", "agent", "1")
				if err == nil && out != "OK" {
					err = errors.New(out)
				}
				return err
			})
		}
		throughAgent()

		active := activeNode(t, "podman", "exec", container("a"), "replctl")
		identity := func() string {
			return read(t, "/proc/"+run(t, "podman", "inspect", "--format", "{{.State.Pid}}", container(active))+"/root/var/lib/repld/identity")
		}
		before := identity()
		run(t, "podman", "rm", "--force", "--time=0", "--volumes", container(active))
		w.verify(t, "deleting the active's container")

		shell(t, dir, "docker-compose up -d "+active)
		replacement := container(active)
		eventually(t, "podman", "healthcheck", "run", replacement)
		if identity() != before {
			t.Fatal("the new container has another data directory")
		}
		eventually(t, "podman", "exec", replacement, "replctl", "switchover", active)
		w.verify(t, "a switchover to the new container")

		shell(t, dir, documented(t, "containers.md", "Restart or upgrade"))
		if container(active) == replacement {
			t.Error("the rolling restart has kept a container")
		}
		w.verify(t, "a rolling restart")
		throughAgent()

		t.Run("restore", func(t *testing.T) {
			testenv.Long(t)
			w.PauseDuring(func() {
				awaitArchive(t, "podman", "exec", container("a"), "replctl")
				shell(t, dir, "docker-compose kill; docker-compose down --volumes")
				if left := run(t, "podman", "volume", "ls", "-q"); strings.Contains(left, "test_") {
					t.Fatalf("volumes are left: %s", left)
				}
				shell(t, dir, documented(t, "containers.md", "Restore"))
				restoreArchive(t, "podman", "exec", container("a"), "replctl")
			})
			w.verify(t, "a restore of all volumes")
		})
	})
}

// activeNode waits until the cluster is healthy and returns the active's name. The arguments are a
// command that runs replctl on a node.
func activeNode(t *testing.T, name string, args ...string) string {
	t.Helper()
	var status struct{ Active string }
	out := eventually(t, name, append(args, "status", "-o", "json")...)
	must(t, json.Unmarshal([]byte(out), &status))
	if status.Active == "" {
		t.Fatalf("the status names no active: %s", out)
	}
	return status.Active
}

// restoreArchive restores empty nodes that have the names of the lost ones. The arguments are as
// for activeNode.
func restoreArchive(t *testing.T, name string, args ...string) {
	t.Helper()
	eventually(t, name, append(args, "restore", "--in-place", "--latest", "--take-over")...)
	run(t, name, append(args, "wait", "--nodes")...)
}

// awaitArchive waits until the active has archived its log. The arguments are as for activeNode.
func awaitArchive(t *testing.T, name string, args ...string) {
	t.Helper()
	until(t, func() error {
		var status admin.ClusterStatus
		out := eventually(t, name, append(args, "status", "-o", "json")...)
		must(t, json.Unmarshal([]byte(out), &status))
		for _, n := range status.Nodes {
			if n.Node == status.Active && n.Archive != nil && n.Archive.Archived == n.Durable {
				return nil
			}
		}
		return fmt.Errorf("the archive is behind: %s", out)
	})
}
