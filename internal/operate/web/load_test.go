package web

import (
	"encoding/hex"
	"math"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"repld/internal/base/latency"
	"repld/internal/operate/admin"
)

// Groups add up by the age of their points, whatever their clocks and intervals.
func TestLoadCharts(t *testing.T) {
	group := func(now time.Time, node string, points map[int]*admin.LoadRates) (s admin.ClusterStatus) {
		s.Time = now
		for age := 60; age >= 0; age-- {
			if rates, ok := points[age]; ok {
				levels := admin.NodeLevels{Node: node, MemoryBytes: 3 << 29, BacklogSeconds: 2, Archives: true, ArchiveSeconds: 8.5}
				s.Load = append(s.Load, admin.LoadPoint{Time: now.Add(-time.Duration(age) * time.Second), Rates: rates, Nodes: []admin.NodeLevels{levels}})
			}
		}
		return s
	}
	charts := loadCharts(
		group(sampleTime, "a", map[int]*admin.LoadRates{
			60: {Commands: 1000}, 45: nil, 30: {Commands: 0}, 0: {Commands: 500, DiskReads: 30, WriteLatency: latency.Buckets{3: 98}},
		}),
		group(sampleTime.Add(time.Hour), "b", map[int]*admin.LoadRates{60: {}, 0: {Commands: 1000, WriteLatency: latency.Buckets{8: 2}}}),
	)
	var values []string
	for _, c := range charts {
		values = append(values, c.Value)
	}
	if want := []string{"1,500", "1.92 ms", "98%", "1.5 GiB", noValue, "2 s"}; !slices.Equal(values, want) {
		t.Errorf("got %q, want %q", values, want)
	}
	if c := charts[0]; c.Top != "2,000" || c.Since != "1 min ago" || c.Lines[0].Path != "M0.0,50.0h0M150.0,50.0 300.0,25.0h0" {
		t.Errorf("commands: %+v", c)
	}
	if lag := charts[4]; len(lag.Lines) > 0 {
		t.Errorf("lag without a standby: %+v", lag)
	}
}

// Most charts have up to four lines, whose colors must be far apart in both themes.
func TestColorsOfLinesDiffer(t *testing.T) {
	css, err := os.ReadFile("page.css")
	if err != nil {
		t.Fatal(err)
	}
	themes := regexp.MustCompile(`--c0: #(\w+); --c1: #(\w+); --c2: #(\w+); --c3: #(\w+);`).FindAllStringSubmatch(string(css), -1)
	if len(themes) != 2 {
		t.Fatalf("%d themes", len(themes))
	}
	for _, theme := range themes {
		colors := theme[1:]
		for i, color := range colors {
			for _, other := range colors[:i] {
				a, _ := hex.DecodeString(color)
				b, _ := hex.DecodeString(other)
				var distance float64
				for channel := range 3 {
					distance = math.Hypot(distance, float64(a[channel])-float64(b[channel]))
				}
				if distance < 110 {
					t.Errorf("#%s and #%s are only %.0f apart", color, other, distance)
				}
			}
		}
	}
}
