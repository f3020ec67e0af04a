//go:build e2e

package deploy

import (
	"os"
	"strings"
	"testing"

	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// TestRedisImage runs the image on a volume with the files and the owner that the Redis image
// leaves. DEBIAN_BASE is a root file system with redis-tools.
func TestRedisImage(t *testing.T) {
	testenv.OptIn(t, "DEBIAN_BASE", "test the image for Redis' place, as make test-redis-image does")
	need(t, "podman", "runc", "iptables", "redis-server")
	isolated(t, "containers", containerProbe, testRedisImage)
}

func testRedisImage(t *testing.T) {
	const image = "localhost/repld-redis"
	run(t, "testdata/podman.sh")
	run(t, "podman", "import", os.Getenv("DEBIAN_BASE"), "localhost/debian")
	run(t, "../../deploy/redis-image/build.sh", binaries(t), image,
		"--pull=never", "--build-arg", "BASE=localhost/debian")
	onFailure(t, "podman logs db")
	require := func(want, command string) {
		t.Helper()
		if got := run(t, "sh", "-c", command); !strings.Contains(got, want) {
			t.Fatalf("%s: got %q, want %q", command, got, want)
		}
	}

	volume := t.TempDir()
	socket := proctest.Redis(t, "redis-server", "--dir", volume)
	run(t, "redis-cli", "-s", socket, "SET", "starts", "100")
	run(t, "redis-cli", "-s", socket, "SHUTDOWN", "SAVE")
	run(t, "chown", "-R", "999:999", volume)

	const remote = "redis-cli -h $(podman inspect --format '{{.NetworkSettings.IPAddress}}' db) "
	for _, x := range []struct{ options, command, login, want string }{
		{"", "", "", "DENIED"},
		{"--read-only -e REPLD_CLIENT_PROTECTED_MODE=off", "--appendonly yes", "", "101"},
		{"--user 999 --cap-drop all", "valkey-server --requirepass p", "-a p", "102"},
		{"-e P=p", `sh -c 'exec redis-server --requirepass "$P"'`, "-a p", "103"},
		{"-e REDIS_PASSWORD=p", "redis-server", "-a p", "104"}, // on files of root
	} {
		require("", "podman run -d --name db -v "+volume+":/data "+x.options+" "+image+" "+x.command)
		eventually(t, "podman", "exec", "db", "sh", "-c", "valkey-cli "+x.login+" ping | grep PONG")
		require(x.want, remote+x.login+" INCR starts")
		require("active a", "podman exec db replctl status")
		if !strings.HasPrefix(x.command, "sh") {
			require("Uid:\t999", "podman exec db cat /proc/1/status")
		}
		require("exit 0", "podman stop db && podman inspect --format 'exit {{.State.ExitCode}}' db")
		run(t, "podman", "rm", "db")
	}
}
