//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/setup"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// TestExporterUser runs redis_exporter with the folder that replctl init writes for it. None of its
// commands is refused, and it can do little else. REDIS_EXPORTER names another version to try.
func TestExporterUser(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, cmp.Or(os.Getenv("REDIS_EXPORTER"), "prometheus-redis-exporter"))
	for name, init := range map[string]harness.Init{
		"with certificates":           {},
		"cluster mode, password only": {NoClientCerts: true, Shards: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Initialized(t, harness.Spec{Nodes: harness.Hot("a"), Init: init})
			a, addr, ctx := c.Node("a"), cluster.FreeAddr(t), t.Context()
			cluster.Must(t, a.Redis().ConfigSet(ctx, "slowlog-log-slower-than", "0").Err())
			cluster.Must(t, a.Redis().Set(ctx, "private", "value", 0).Err())

			cmd := exec.Command(program, "-redis.addr", "rediss://"+a.TCP, "-web.listen-address", addr)
			cmd.Dir = c.InitPath(setup.UsersDir, "exporter")
			for line := range strings.Lines(read(t, filepath.Join(cmd.Dir, setup.ExporterFile))) {
				if !strings.HasPrefix(line, "#") {
					cmd.Env = append(cmd.Env, strings.TrimSpace(line))
				}
			}
			proctest.Start(t, cmd)
			cluster.Until(t, time.Minute, func() error {
				return scrapeHas(addr, "redis_up 1", `redis_db_keys{db="db0"} 1`, "redis_config_maxclients", "redis_slowlog_length",
					"redis_slowlog_last_id", `redis_exporter_last_scrape_error{err=""} 0`)
			})
			if refused, err := a.Redis().Do(ctx, "ACL", "LOG").Slice(); err != nil || len(refused) > 0 {
				t.Errorf("refused commands: %v, %v", refused, err)
			}
			checkExporterLimits(t, c, c.Connect(a.OverTLS(c.User("exporter"))))
			if err := a.Redis().Do(ctx, "DEBUG", "SLEEP", "0").Err(); err == nil {
				t.Error("the operator may run DEBUG SLEEP")
			}
		})
	}
}

func checkExporterLimits(t *testing.T, c *cluster.Cluster, exporter *redis.Client) {
	ctx := t.Context()
	for _, command := range [][]any{
		{"GET", "private"}, {"SCAN", 0}, {"SET", "k", "v"}, {"CONFIG", "SET", "timeout", 1}, {"SLOWLOG", "RESET"},
		{"CLIENT", "LIST"}, {"PUBLISH", "c", "m"}, {"EVAL", "return 1", 0}, {"ACL", "LIST"},
	} {
		if err := exporter.Do(ctx, command...).Err(); !redis.HasErrorPrefix(err, "NOPERM") {
			t.Errorf("%v: %v", command, err)
		}
	}
	operator, err := c.Operator()
	cluster.Must(t, err)
	for _, command := range [][]any{{"SLOWLOG", "GET", 128}, {"CONFIG", "GET", "*"}} {
		reply, err := exporter.Do(ctx, command...).Result()
		if text := fmt.Sprint(reply); err != nil || strings.Contains(text, "private") || strings.Contains(text, operator.Password) {
			t.Errorf("%v: %s, %v", command, text, err)
		}
	}
}

func scrapeHas(addr string, texts ...string) error {
	r, err := http.Get("http://" + addr + "/metrics")
	if err != nil {
		return err
	}
	defer r.Body.Close()
	page, err := io.ReadAll(r.Body)
	for _, text := range texts {
		if !strings.Contains(string(page), text) {
			return fmt.Errorf("the metrics have no %s:\n%s", text, page)
		}
	}
	return err
}
