package web

import (
	"cmp"
	"fmt"
	"strings"

	"repld/internal/base/bytesize"
	"repld/internal/operate/admin"
)

// Resources is one row of the table of disk use, latency and versions, formatted for display.
type Resources struct {
	Name    string      `json:"name"`
	Level   HealthLevel `json:"level"` // of Disk
	Data    string      `json:"data"`
	Log     string      `json:"log"`
	Disk    string      `json:"disk"`
	Fsync   string      `json:"fsync"`
	Write   string      `json:"write"`
	Version string      `json:"version"`
	Memory  Memory      `json:"memory,omitzero"`

	HasData     bool `json:"-"` // the node answers, and is no witness
	DiskPercent int  `json:"-"`
}

const (
	noValue         = "–"
	diskWarnPercent = 80
)

// resourceRows describes the nodes. Latencies are the means since the earlier status, or since the
// start of a node that has been idle meanwhile.
func resourceRows(nodes, earlier []admin.NodeStatus) []Resources {
	rows := []Resources{}
	for _, n := range nodes {
		var before admin.NodeStatus
		for _, e := range earlier {
			if e.Node == n.Node && e.Started.Equal(n.Started) {
				before = e
			}
		}
		version, _, _ := strings.Cut(n.Version, " ") // without the version of Go
		r := Resources{
			Name: n.Node, Level: OK, HasData: holdsData(n), Version: cmp.Or(version, noValue),
			Data: sizeOrNoValue(n.StateBytes), Log: sizeOrNoValue(n.LogBytes), Disk: noValue,
			Fsync: meanLatency(n.Fsyncs, before.Fsyncs), Write: meanLatency(n.Commits, before.Commits),
		}
		if n.Memory.Total > 0 {
			r.Memory = describeMemory(n.Memory)
		}
		if total := n.DiskUsedBytes + n.DiskFreeBytes; total > 0 {
			percent := 100 * float64(n.DiskUsedBytes) / float64(total)
			r.Disk = fmt.Sprintf("%.0f%% of %s", percent, sizeOrNoValue(total))
			r.DiskPercent = int(percent)
			if percent >= diskWarnPercent {
				r.Level = Warn
			}
		}
		rows = append(rows, r)
	}
	return rows
}

func holdsData(n admin.NodeStatus) bool { return n.Error == "" && n.Role != admin.RoleWitness }

func meanLatency(now, before admin.Timing) string {
	if now.Count <= before.Count {
		before = admin.Timing{}
	}
	if now.Count == 0 {
		return noValue
	}
	return fmt.Sprintf("%.2f ms", 1000*(now.Seconds-before.Seconds)/float64(now.Count-before.Count))
}

// sizeOrNoValue formats a size that is 0 if it is unknown.
func sizeOrNoValue(n int64) string {
	if n == 0 {
		return noValue
	}
	return bytesize.Format(n)
}

// lagText describes the replication lag of a standby. Without a link, it does not know its lag.
func lagText(n admin.NodeStatus) string {
	switch {
	case n.Lag.Records > 0:
		return fmt.Sprintf("%s, %.2f s", pluralize(int(n.Lag.Records), "record", "records"), n.Lag.Seconds)
	case n.Link == "stream" && n.Role == admin.RoleStandby:
		return "none"
	}
	return noValue
}
