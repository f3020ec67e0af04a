package platform

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Memory returns the bytes of memory that this process may use: those of the machine, or the lowest
// limit of its cgroups. It returns 0 if that is unknown.
func Memory() int64 {
	return limitByCgroups(os.DirFS("/"), MachineMemory())
}

// MachineMemory returns the bytes of memory of the machine, or 0 if that is unknown.
func MachineMemory() int64 { return limitByMeminfo(os.DirFS("/"), physicalMemory()) }

// ResidentMemory returns the current and peak resident set size of this process in bytes, of which
// the Go heap is the smaller part. It returns 0 if /proc is unavailable.
func ResidentMemory() (now, peak uint64) {
	status, _ := os.ReadFile("/proc/self/status")
	nowKiB, _ := findNumber(status, "VmRSS:")
	peakKiB, _ := findNumber(status, "VmHWM:")
	return uint64(nowKiB) << 10, uint64(peakKiB) << 10
}

// limitByMeminfo lowers limit to the total in /proc/meminfo. In LXC, nothing else may show the
// container's limit.
func limitByMeminfo(root fs.FS, limit int64) int64 {
	if kib, ok := readNumber(root, "proc/meminfo", "MemTotal:"); ok {
		return min(limit, kib<<10)
	}
	return limit
}

// readNumber is [findNumber] in a file.
func readNumber(root fs.FS, file, label string) (n int64, ok bool) {
	text, _ := fs.ReadFile(root, file) // a missing file sets no limit
	return findNumber(text, label)
}

// findNumber returns the positive number that follows label at the start of a line.
func findNumber(text []byte, label string) (n int64, ok bool) {
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, label); found {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, err := strconv.ParseInt(word, 10, 64)
			return n, err == nil && n > 0
		}
	}
	return 0, false
}

// limitFiles maps the files that may limit a cgroup with the given controllers to the label of the
// limit. In version 1, memory.stat also covers the ancestors that a container does not see.
func limitFiles(controllers string) map[string]string {
	switch {
	case controllers == "":
		return map[string]string{"memory.max": "", "memory.high": ""}
	case slices.Contains(strings.Split(controllers, ","), "memory"):
		return map[string]string{
			"memory.limit_in_bytes": "", "memory.stat": "hierarchical_memory_limit ",
		}
	}
	return nil
}

// limitByCgroups lowers limit to the limits of the process's cgroup and of its ancestors. In a
// container, the cgroup is usually mounted as the root.
func limitByCgroups(root fs.FS, limit int64) int64 {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // missing on other systems
	for line := range strings.Lines(string(groups)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(line, ":")
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			for name, label := range limitFiles(controller) {
				file := path.Join("sys/fs/cgroup", controller, group, name)
				if n, ok := readNumber(root, file, label); ok {
					limit = min(limit, n)
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return limit
}
