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

	require("Mozilla Public License", "podman run --rm --entrypoint cat "+image+
		" /usr/share/licenses/repld/github.com/hashicorp/raft/LICENSE")

	volume := t.TempDir()
	socket := proctest.Redis(t, "redis-server", "--dir", volume)
	run(t, "redis-cli", "-s", socket, "SET", "starts", "100")
	run(t, "redis-cli", "-s", socket, "SHUTDOWN", "SAVE")
	run(t, "chown", "-R", "999:999", volume)
	run(t, "sh", "-c", "echo requirepass p >"+volume+"/redis.conf")
	run(t, "chmod", "600", volume+"/redis.conf")
	run(t, "sh", "-ec", "cd "+volume+"; umask 77; mkdir secrets; echo p >secrets/password")
	run(t, "mkdir", volume+"/of-root")
	run(t, "touch", volume+"/unrelated")

	const remote = "redis-cli -h $(podman inspect --format '{{.NetworkSettings.IPAddress}}' db) "
	const password = " -e REDIS_PASSWORD=p"
	data := "-v " + volume + ":/data "
	for _, x := range []struct{ options, tag, command, login, want, user string }{
		{data, "", "", "", "repld-redis:unprotected", "999"},
		{data + "--read-only -e REPLD_CLIENT_PROTECTED_MODE=off", "",
			"--appendonly yes", "", "101", "999"},
		{data + "--user 999 --cap-drop all", "",
			"valkey-server --requirepass p", "-a p", "102", "999"},
		{data + "-e P=p", "", `sh -c 'exec redis-server --requirepass "$P"'`, "-a p", "103", "0"},
		{data + password, "", "redis-server", "-a p", "104", "999"}, // on files of root
		{data, "", "redis.conf", "-a p", "105", "999"},
		{data + "--cap-drop setuid,setgid" + password, "", "", "-a p", "106", "0"},
		{"-v " + volume + ":/srv -w /srv" + password, "", "", "-a p", "107", "999"},
		{data + "-e 'VALKEY_EXTRA_FLAGS=--requirepass p --bind *'", "", "", "-a p", "108", "999"},
		{data, ":unprotected", "", "", "109", "999"},
		{data + "-e REDIS_PASSWORD_FILE=secrets/password", "", "", "-a p", "110", "999"},
		{data, ":unprotected", "--protected-mode yes", "", "DENIED", "999"},
		{data, ":unprotected", "--dir /data/of-root", "", "1", "999"},
	} {
		require("", "podman run -d --name db "+x.options+" "+image+x.tag+" "+x.command)
		eventually(t, "podman", "exec", "db", "sh", "-c", "valkey-cli "+x.login+" ping | grep PONG")
		require(x.want, remote+x.login+" INCR starts")
		require("active a", "podman exec db replctl status")
		require("Uid:\t"+x.user, "podman exec db cat /proc/1/status")
		if strings.Contains(x.options, "setuid") {
			require("such as --user 999", "podman logs db 2>&1")
		}
		require("exit 0", "podman stop db && podman inspect --format 'exit {{.State.ExitCode}}' db")
		run(t, "podman", "rm", "db")
	}
	// Only the server's own files change their owner.
	require("root", "stat -c %U "+volume+"/unrelated")
}
