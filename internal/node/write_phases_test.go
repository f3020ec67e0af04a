package node

import (
	"bufio"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/bubble"
	"repld/test/support/respclient"
)

// Each phase of a write shows in INFO and in the metrics. CONFIG RESETSTAT resets only the former.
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
	do := func(command string) string {
		t.Helper()
		fmt.Fprint(conn, command+"\r\n")
		reply, err := respclient.Read(in)
		requireNoError(t, err)
		return reply.Text()
	}
	info := do("INFO repld")
	synctest.Wait()
	do("CONFIG RESETSTAT")
	do("SET k v")
	if got := do("INFO repld"); !strings.Contains(got, "write_execute:count=1,") ||
		!strings.Contains(got, "write_fsync:count=1,") {
		t.Errorf("one write after CONFIG RESETSTAT:\n%s", got)
	}
	w := httptest.NewRecorder()
	c.nodes["a"].MonitoringHandler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if want := fmt.Sprintf(`(?m)^repld_write_duration_seconds_count{.*} %d$`, writes+1); !regexp.MustCompile(want).MatchString(w.Body.String()) {
		t.Errorf("no %s in:\n%s", want, w.Body)
	}
	if _, load := c.nodes["a"].clientLoad(); load.WriteLatency.Total() != writes+1 {
		t.Errorf("the status has these durations of writes: %v", load.WriteLatency)
	}
	for _, name := range []string{"execute", "queue", "encode", "fsync", "replicate", "apply", "reply"} {
		for where, text := range map[string]string{`write_` + name + `:count=(\d+),`: info, `repld_write_phase_seconds_count{.*phase="` + name + `".*} (\d+)`: w.Body.String()} {
			m := regexp.MustCompile(where).FindStringSubmatch(text)
			if m == nil {
				t.Errorf("no %s in:\n%s", where, text)
			} else if n, _ := strconv.Atoi(m[1]); n < writes {
				t.Errorf("%s: %d, of %d writes one after the other", where, n, writes)
			}
		}
	}
}

// The duration of a request has every wait but the one that a blocking command asks for. The time
// is simulated.
func TestDurationsOfRequests(t *testing.T) { bubble.Test(t, testDurationsOfRequests) }
func testDurationsOfRequests(t *testing.T) {
	c := newCluster(t, 1, func(string, *Options) {}, "a", "b")
	c.start()
	c.promote("a")
	measured := c.nodes["a"].group.Latencies()
	dial := c.nodes["a"].serve(t)
	conn, producer := dial(), dial()
	in := bufio.NewReader(conn)
	do := func(command string) {
		t.Helper()
		fmt.Fprint(conn, command+"\r\n")
		_, err := respclient.Read(in)
		requireNoError(t, err)
		synctest.Wait()
	}

	do("BLPOP jobs 3")
	time.AfterFunc(3*time.Second, func() { fmt.Fprint(producer, "RPUSH jobs 1\r\n") })
	do("BLPOP jobs 0")
	do("XREAD BLOCK 3000 STREAMS events $")
	reads, writes := measured.Read.Buckets().Total(), measured.Write.Buckets().Total()
	total := measured.Read.Seconds() + measured.Write.Seconds() + measured.Execute.Seconds()
	if reads != 1 || writes != 3 || total > 1 {
		t.Errorf("blocking commands: %v reads and %v writes took %v s", reads, writes, total)
	}

	do("CLIENT PAUSE 3000 WRITE")
	do("SET k v")
	if write, phase := measured.Write.Seconds(), measured.Execute.Seconds(); write < 2.9 || phase < 2.9 {
		t.Errorf("a write that waited for 3 s before the log took %v s, %v s of them in execute", write, phase)
	}
}
