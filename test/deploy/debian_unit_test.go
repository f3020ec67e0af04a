//go:build e2e

package deploy

import (
	"os"
	"testing"

	"repld/test/support/testenv"
)

// TestDebianUnit boots Debian with Redis in a container, and follows the manual to repld and back.
func TestDebianUnit(t *testing.T) {
	testenv.OptIn(t, "DEBIAN_BASE", "test Debian's unit, as make test-redis-image does")
	need(t, "podman", "runc", "iptables")
	isolated(t, "containers", containerProbe, testDebianUnit)
}

func testDebianUnit(t *testing.T) {
	const dropIns = "/etc/systemd/system/redis-server.service.d"
	run(t, "testdata/podman.sh")
	run(t, "podman", "import", os.Getenv("DEBIAN_BASE"), "localhost/debian")
	// The unit's sandbox needs mount namespaces, and to see the processes that it hides.
	run(t, "podman", "run", "-d", "--name", "host", "--network", "none", "--systemd", "always",
		"--cap-add", "sys_admin,sys_ptrace", "localhost/debian", "/lib/systemd/systemd")
	onFailure(t, "podman logs host; podman exec host sh -c "+
		"'journalctl -n 40 -u redis-server; tail -n 20 /var/log/redis/*'")
	do := func(script string) {
		t.Helper()
		run(t, "podman", "exec", "host", "sh", "-exc", script)
	}
	awaitBoot := func() {
		eventually(t, "podman", "exec", "host", "systemctl", "is-active", "redis-server")
	}
	awaitBoot()
	do(`redis-cli EVAL "for i = 1, 1000000 do redis.call('SET', i, i) end" 0`)
	for _, program := range []string{"/repld", "/replctl"} {
		run(t, "podman", "cp", binaries(t)+program, "host:/usr/bin")
	}
	do("mkdir " + dropIns)
	run(t, "podman", "cp", "../../deploy/redis-server.conf", "host:"+dropIns+"/repld.conf")
	// The import takes longer than this.
	do(`printf '[Service]\nTimeoutStartSec=2\n' >` + dropIns + "/short.conf")
	do("systemctl daemon-reload; systemctl restart redis-server; rm " + dropIns + "/short.conf")
	do(`[ $(redis-cli INCR 7) = 8 ]; cd /var/lib/redis; replctl status | grep "active a"`)
	t.Log(run(t, "podman", "exec", "host", "grep", "-E", "importing|Ready",
		"/var/log/redis/redis-server.log"))
	do(`echo 'timeout 7000' >>/etc/redis/redis.conf; systemctl reload redis-server
		timeout 60 sh -c 'until redis-cli CONFIG GET timeout | grep 7000; do sleep 0.1; done'`)

	run(t, "podman", "restart", "--time", "120", "host")
	awaitBoot()
	do(`redis-cli INFO | grep repld_version; [ $(redis-cli INCR 7) = 9 ]`)
	do(`[ $(redis-cli SAVE) = OK ]; [ $(stat -c %a /var/lib/redis/dump.rdb) = 660 ]`)

	do("rm -r " + dropIns + "; systemctl daemon-reload; systemctl restart redis-server")
	do(`redis-cli INFO | grep jemalloc; [ $(redis-cli GET 7) = 9 ]`)
}
