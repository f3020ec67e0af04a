//go:build e2e

package migration

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

func TestLoadmoduleEnablesJSONAndImportsDocuments(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	s.requireRefusal("--loadmodule redisbloom.so --loadmodule rejson.so", "no modules other than JSON")
	p, c := s.start(s.repld, "--loadmodule /usr/lib/valkey/libjson.so")
	cluster.Must(t, c.Do(ctx, "JSON.SET", "doc", "$", `{"a":1}`).Err())
	cluster.Must(t, c.Save(ctx).Err())
	s.stop(p)

	cluster.Must(t, os.Mkdir(filepath.Join(s.dir, "copy"), 0o700))
	s.write("copy/dump.rdb", s.files("dump.rdb")["dump.rdb"])
	s.requireRefusal("--dir copy", "start with --loadmodule rejson.so")
	for _, args := range []string{"--dir copy --loadmodule rejson.so", "--dir copy"} {
		p, c = s.start(s.repld, args)
		if got, err := c.Do(ctx, "JSON.GET", "doc").Text(); got != `{"a":1}` {
			t.Fatalf("%s: %s, %v", args, got, err)
		}
		s.stop(p)
	}
}

func TestWayBackNeedsJSONInRedis(t *testing.T) {
	a, old := startActive(t), newServer(t)
	step := func(enabled, want string, args ...string) {
		t.Helper()
		cluster.Must(t, a.Redis().ConfigSet(t.Context(), "json-enabled", enabled).Err())
		out, err := replctl(t, a, append([]string{"import"}, args...)...)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(out, err), want) {
			t.Fatalf("%s%v\nwant %q", out, err, want)
		}
	}
	url := "redis://" + old.addr
	step("yes", "", url)
	step("yes", "it lacks the module ReJSON", "--cut-over", "--way-back", a.TCP)
	step("no", "", "--cut-over", "--way-back", a.TCP)
	enable := func() error { return a.Redis().ConfigSet(t.Context(), "json-enabled", "yes").Err() }
	if err := enable(); !strings.Contains(fmt.Sprint(err), "stop that Redis") {
		t.Fatalf("JSON is enabled under a Redis replica: %v", err)
	}
	old.kill()
	cluster.Until(t, time.Minute, enable)

	// A Redis that connects afterwards keeps its data.
	ctx, late := t.Context(), newServer(t)
	host, port, _ := net.SplitHostPort(a.TCP)
	cluster.Must(t, a.Redis().JSONSet(ctx, "doc", "$", "1").Err())
	runCommands(late.Client, "SET kept 1\nCONFIG SET requirepass "+secret+"\nREPLICAOF "+host+" "+port)
	awaitLog := func(text string) {
		cluster.Until(t, time.Minute, func() error {
			if log, _ := os.ReadFile(filepath.Join(late.dir, "log")); !strings.Contains(string(log), text) {
				return fmt.Errorf("the log of Redis lacks %q:\n%s", text, log)
			}
			return nil
		})
	}
	awaitLog("lacks the module ReJSON")
	cluster.Must(t, late.Get(ctx, "kept").Err())
	runCommands(a.Redis(), "DEL doc\nCONFIG SET json-enabled no")
	awaitLog("Finished with success")
}
