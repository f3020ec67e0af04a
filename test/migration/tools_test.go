//go:build e2e

package migration

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// runInBackground runs a program until the test ends.
func runInBackground(t testing.TB, program string, args ...string) {
	t.Helper()
	proctest.Start(t, exec.Command(program, args...))
}

// waitPageContains waits until the page at url contains all texts.
func waitPageContains(t testing.TB, url string, texts ...string) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		r, err := http.Get(url)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		page, err := io.ReadAll(r.Body)
		for _, text := range texts {
			if !strings.Contains(string(page), text) {
				return fmt.Errorf("%s has no %s:\n%.2000s", url, text, page)
			}
		}
		return err
	})
}

func TestExporter(t *testing.T) {
	const program = "prometheus-redis-exporter"
	testenv.Program(t, program)
	a, addr := startActive(t), cluster.FreeAddr(t)
	runCommands(a.Redis(), "SET k v EX 9999\nRPUSH l a b\nXADD x * f v\nLPOP k")
	runInBackground(t, program, "-redis.addr", a.TCP, "-web.listen-address", addr, "-check-keys", "l", "-check-streams", "x")
	waitPageContains(t, "http://"+addr+"/metrics", "redis_up 1", `redis_db_keys{db="db0"} 3`, `redis_db_keys_expiring{db="db0"} 1`, `redis_key_size{db="db0",key="l"} 2`,
		`redis_stream_length{db="db0",stream="x"} 1`, `redis_errors_total{err="WRONGTYPE"}`, `redis_exporter_last_scrape_error{err=""} 0`)
}

func TestCommander(t *testing.T) {
	testenv.OptIn(t, "COMMANDER", "test redis-commander, as make test-others does")
	testenv.Program(t, "redis-commander")
	a, addr := startActive(t), cluster.FreeAddr(t)
	runCommands(a.Redis(), "HSET cart:1 fruit apples")
	host, port, _ := net.SplitHostPort(a.TCP)
	bind, at, _ := net.SplitHostPort(addr)
	runInBackground(t, "redis-commander", "--redis-host", host, "--redis-port", port, "--address", bind, "--port", at, "--noload", "--nosave")
	api, server := "http://"+addr+"/apiv2/", "/R:"+a.TCP+":0/"
	waitPageContains(t, api+"keystree"+server, "cart:")
	waitPageContains(t, api+"key"+server+"cart:1", "apples")
	waitPageContains(t, api+"server"+server+"info", "7.4.0")
}

// TestCliAsReplica: redis-cli --replica prints changes, and --functions-rdb fetches libraries
// without keys.
func TestCliAsReplica(t *testing.T) {
	needRedis(t)
	a, file := startActive(t), filepath.Join(t.TempDir(), "out")
	fill(t, a.Redis(), 10)
	out, err := exec.Command("redis-cli", "-s", a.Socket, "--functions-rdb", file).CombinedOutput()
	if b, _ := os.ReadFile(file); err != nil || !bytes.Contains(b, []byte("twice")) || bytes.Contains(b, []byte("longlist")) {
		t.Errorf("%.200q, %v\n%s", b, err, out)
	}
	runInBackground(t, "sh", "-c", `exec redis-cli -s "$0" --replica > "$1"`, a.Socket, file)
	cluster.Until(t, time.Minute, func() error {
		runCommands(a.Redis(), "INCR seen")
		if b, _ := os.ReadFile(file); !bytes.Contains(b, []byte(`"SET","seen"`)) {
			return fmt.Errorf("it prints %.200q", b)
		}
		return nil
	})
}
