//go:build integration

package web

import (
	"bytes"
	"context"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/testenv"
	"repld/wal"
)

// advancingSource is a cluster that advances by two seconds and thousands of writes on each query.
type advancingSource struct{ *staticSource }

func newAdvancingSource() advancingSource {
	began := time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC)
	node := func(name, role string) admin.NodeStatus {
		return admin.NodeStatus{
			Node: name, Role: role, Mode: "hot", Epoch: 4, Voter: true, Link: "stream", Keys: 1_204_331,
			Version: "0.3.0", StateBytes: 12_700 << 20, LogBytes: 1 << 30, DiskUsedBytes: 31 << 30, DiskFreeBytes: 69 << 30,
		}
	}
	a, b, c := node("a", admin.RoleActive), node("b", admin.RoleStandby), node("c", admin.RoleStandby)
	a.Clients = 64
	a.Verified = &admin.Verification{OK: true, At: began.Add(-3 * time.Hour)}
	a.Archive = &admin.ArchiveStatus{Archives: true, LagSeconds: 2, Backup: admin.LastBackup{Node: "b", Created: began.Add(-7 * time.Hour)}}
	b.Drill = &admin.DrillResult{Node: "b", OK: true, RTO: 0.61, At: began.Add(-9 * time.Hour)}
	c.AlarmNames = []string{"certificate"}
	return advancingSource{&staticSource{
		status: admin.ClusterStatus{
			Cluster: "shop", ReportedBy: "a", Time: began, Epoch: 4, Active: "a", Sync: wal.SyncSet{Members: []string{"b", "c"}, K: 1}, AtRisk: admin.DataAtRisk{Promotable: []string{"b", "c"}},
			Nodes: []admin.NodeStatus{a, b, c},
		},
		epochs: []admin.Epoch{{Epoch: 3, Holder: "b", Time: began.Add(-80 * time.Hour), Millis: 73}, {Epoch: 4, Holder: "a", Time: began.Add(-79 * time.Hour), Millis: 15}},
	}}
}

func (a advancingSource) Status(ctx context.Context) admin.ClusterStatus {
	s := a.staticSource.Status(ctx)
	looks := int(a.asked.Load())
	s.Time = s.Time.Add(time.Duration(2*looks) * time.Second)
	s.Nodes = append([]admin.NodeStatus(nil), s.Nodes...)
	for i := range s.Nodes {
		s.Nodes[i].Fsyncs = admin.Timing{Count: uint64(1000 * looks), Seconds: float64(looks*(60+7*i)) / 100}
		for n := range looks {
			// Not a straight line.
			s.Nodes[i].Committed += 60_000 + 2_500*[]wal.LSN{0, 1, 3, 2, 4, 2, 1}[n*n%7]
		}
	}
	s.Nodes[2].Lag.Records = uint64(looks * looks % 9 * 40)
	s.Nodes[2].Lag.Seconds = float64(s.Nodes[2].Lag.Records) / 4000
	s.Nodes[0].Commits = admin.Timing{Count: uint64(1000 * looks), Seconds: 1.4 * float64(looks)}
	return s
}

// chromium returns a headless browser that is stopped when the test ends.
func chromium(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	browser := testenv.Program(t, "chromium")
	all := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--enable-logging=stderr",
		"--user-data-dir=" + t.TempDir(),
	}
	if os.Geteuid() == 0 {
		all = append(all, "--no-sandbox") // it does not start as root otherwise
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, browser, append(all, args...)...)
}

// TestBrowser opens the page in Chromium and checks that the script runs under the Content Security
// Policy, draws the charts and logs no errors. With REPLD_PICTURES=DIR it takes the screenshots for
// the manual.
func TestBrowser(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(Handler(Options{Source: newAdvancingSource(), CacheTTL: time.Nanosecond}))
	defer srv.Close()
	open := func(args ...string) (page, said string) {
		t.Helper()
		cmd := chromium(t, append(args, "--virtual-time-budget=300000", srv.URL)...)
		var out, log bytes.Buffer
		cmd.Stdout, cmd.Stderr = &out, &log
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v\n%s", err, log.String())
		}
		return out.String(), log.String()
	}
	page, said := open("--dump-dom")
	for _, line := range strings.Split(said, "\n") {
		if strings.Contains(line, "CONSOLE") && strings.Contains(line, srv.URL) {
			// Ignore the browser's own messages.
			t.Error(line)
		}
	}
	if strings.Contains(page, `class="curves" hidden`) || strings.Count(page, "<polyline") != 3 || strings.Contains(page, `<b id="rate">0</b>`) {
		t.Errorf("the curves are not drawn:\n%s", page)
	}
	for _, want := range []string{"31% of 100.0 GiB", "1.40 ms", "0.3.0"} {
		if !strings.Contains(page, ">"+want+"</td>") {
			t.Errorf("no cell shows %q", want)
		}
	}
	dir := os.Getenv("REPLD_PICTURES")
	if dir == "" {
		return
	}
	for name, look := range map[string][]string{
		"light":  {"--window-size=1000,1400"},
		"dark":   {"--window-size=1000,1400", "--blink-settings=preferredColorScheme=0"},
		"narrow": {"--window-size=500,1500"},
	} {
		open(append(look, "--hide-scrollbars", "--screenshot="+filepath.Join(dir, "status-"+name+".png"))...)
	}
}
