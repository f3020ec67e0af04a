package platform

import (
	"testing"
	"testing/fstest"
)

func TestLimitByCgroups(t *testing.T) {
	const machine = 1000
	for _, c := range []struct {
		name, groups string
		files        map[string]string
		want         int64
	}{
		{"no cgroups", "", nil, machine},
		{"no limit", "0::/a\n", map[string]string{"a/memory.max": "max"}, machine},
		{"container", "0::/\n", map[string]string{"memory.max": "500"}, 500},
		{"ancestor", "0::/a/b\n", map[string]string{"a/b/memory.max": "500", "a/memory.high": "300", "c/memory.max": "1"}, 300},
		{"version 1", "5:cpu:/x\n4:memory:/docker/id\n", map[string]string{"memory/memory.limit_in_bytes": "200"}, 200},
		{"version 1 with a hidden parent", "4:memory:/pod/id\n", map[string]string{
			"memory/memory.limit_in_bytes": "9223372036854771712",
			"memory/memory.stat":           "cache 5\nhierarchical_memory_limit 300\ntotal_rss 7",
		}, 300},
		{"version 1 with two controllers", "4:cpu,memory:/a/b\n", map[string]string{
			"cpu,memory/a/memory.limit_in_bytes": "200",
		}, 200},
		{"version 1 without a limit", "4:memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712"}, machine},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for name, text := range c.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := limitByCgroups(root, machine); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMeminfoLowersTheMemory(t *testing.T) {
	for text, want := range map[string]int64{
		"MemTotal:         262144 kB\nMemFree: 1 kB\n": 256 << 20,
		"MemTotal: 9999999 kB\n":                       1 << 30,
		"":                                             1 << 30,
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte(text)}}
		if got := limitByMeminfo(root, 1<<30); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
}

func TestFindNumberReadsStatus(t *testing.T) {
	status := []byte("Name:\tVmRSS: 1\nVmHWM:\t    2048 kB\nVmRSS:\t    1024 kB\n")
	for label, want := range map[string]int64{"VmRSS:": 1024, "VmHWM:": 2048, "VmSwap:": 0} {
		if got, _ := findNumber(status, label); got != want {
			t.Errorf("%s is %d, want %d", label, got, want)
		}
	}
}
