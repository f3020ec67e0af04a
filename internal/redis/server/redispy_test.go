//go:build integration

package server

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"repld/test/support/testenv"
)

// redis-py sends a whole pipeline before it reads the first reply, and takes LOADING for a lost
// connection.
func TestRedisPy(t *testing.T) {
	const interpreter = "/usr/bin/python3"
	if out, err := exec.Command(interpreter, "-c", "import redis").CombinedOutput(); err != nil {
		testenv.Missing(t, "python3-redis", "%v: %s", err, out)
	}
	_, path := startServer(t, Options{Backend: newFake(t)})
	cmd := exec.CommandContext(t.Context(), interpreter, "-c", `
import redis, sys
r = redis.Redis(unix_socket_path=sys.argv[1])
p = r.pipeline(transaction=False)
for i in range(30000):
    p.set("k%d" % i, "v" * 100)
print(sum(p.execute()), r.dbsize())
redis.Redis(unix_socket_path=sys.argv[1], db=1).flushdb()
print(r.dbsize())
`, path)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if got := strings.Fields(string(out)); err != nil || strings.Join(got, " ") != "30000 30000 30000" {
		t.Errorf("got %s, %v", out, err)
	}
}
