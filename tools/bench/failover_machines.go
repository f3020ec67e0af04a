package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/internal/base/datadir"
	"repld/test/support/cluster/harness"
	"repld/test/support/loopdisk"
	"repld/test/support/netns"
	"repld/test/support/proc"
)

const machineCount = 3

// machines is a deployment on three machines, which are those of its cluster's nodes. They are
// network namespaces. Without permission to create these, all share this host's network.
type machines struct {
	deployment
	servers [machineCount]*process // the process that fails on each machine
	disks   []*loopdisk.Disk       // of the data machines, after mountDisks
}

func newMachines(bin, dir string, nodes []harness.NodeSpec) (*machines, error) {
	m := &machines{deployment: deployment{timeout: settleLimit}}
	err := m.declare(bin, dir, harness.Namespaces, nodes)
	if errors.Is(err, netns.ErrUnavailable) {
		err = m.declare(bin, dir, harness.Loopback, nodes)
	}
	return m, err
}

// dataMachines returns the indexes of the machines that clients can use.
func (m *machines) dataMachines() (indexes []int) {
	for i, n := range m.cluster.Nodes {
		if !n.Witness {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// mountDisks gives each data machine a file system of its own, which can be filled.
func (m *machines) mountDisks() error {
	for _, i := range m.dataMachines() {
		n := m.cluster.Nodes[i]
		d, err := loopdisk.New(m.cluster.Dir, n.Name, 2<<30)
		if err != nil {
			return err
		}
		m.disks, n.Dir = append(m.disks, d), filepath.Join(d.Mount, "data")
	}
	return nil
}

func (m *machines) reservePath(machine int) string {
	return filepath.Join(m.cluster.Nodes[machine].Dir, datadir.Reserve)
}

func (m *machines) path(name string) string { return filepath.Join(m.cluster.Dir, name) }

// startOn starts a program on a machine.
func (m *machines) startOn(machine int, name, path string, args ...string) (*process, error) {
	p := newProcess(name, func() (*proc.Process, error) {
		return proc.Start(m.cluster.Nodes[machine].Command(path, args...), m.path(name+".log"))
	})
	return p, m.launch(p)
}

// logsSince merges the slog lines that all processes wrote since the given time, in time order and
// labeled with the process name.
func (m *machines) logsSince(since time.Time) string {
	const layout = "2006-01-02T15:04:05.000Z"
	from := "time=" + since.UTC().Format(layout)
	var lines []string
	for _, p := range m.all {
		for line := range strings.Lines(p.Output()) {
			if strings.HasPrefix(line, "time=") && len(line) > len(from) && line >= from {
				lines = append(lines, line[:len(from)]+" "+p.name+line[len(from):])
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// close kills all processes, because a frozen or isolated one would delay a graceful stop.
func (m *machines) close() {
	for _, p := range m.all {
		p.Kill()
	}
	m.stop()
	for _, d := range m.disks {
		if err := d.Remove(); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	}
}
