package node

import (
	"bufio"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/bubble"
	"repld/test/support/respclient"
)

// Each phase of a write shows in INFO and in the metrics.
func TestPhasesOfWrites(t *testing.T) { bubble.Test(t, testPhasesOfWrites) }
func testPhasesOfWrites(t *testing.T) {
	const writes = 20
	dir := t.TempDir()
	c := newCluster(t, 1, func(name string, o *Options) { o.FS, o.Dir = vfs.Default, filepath.Join(dir, name) }, "a", "b")
	c.start()
	c.promote("a")
	conn := c.nodes["a"].serve(t)()
	in := bufio.NewReader(conn)
	for i := range writes {
		fmt.Fprintf(conn, "SET k%d v\r\n", i)
		if line, err := in.ReadString('\n'); line != "+OK\r\n" {
			t.Fatalf("%q, %v", line, err)
		}
	}
	fmt.Fprint(conn, "INFO repld\r\n")
	info, err := respclient.Read(in)
	requireNoError(t, err)
	w := httptest.NewRecorder()
	c.nodes["a"].MonitoringHandler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, name := range []string{"queue", "encode", "fsync", "replicate", "apply", "reply"} {
		for where, text := range map[string]string{`write_` + name + `:count=(\d+),`: info.Text(), `repld_write_phase_seconds_count{.*phase="` + name + `".*} (\d+)`: w.Body.String()} {
			m := regexp.MustCompile(where).FindStringSubmatch(text)
			if m == nil {
				t.Errorf("no %s in:\n%s", where, text)
			} else if n, _ := strconv.Atoi(m[1]); n < writes {
				t.Errorf("%s: %d, of %d writes one after the other", where, n, writes)
			}
		}
	}
}
