package platform

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
)

// Memory returns the bytes of memory that this process may use: those of the machine, or the lowest
// limit of its cgroups. It returns 0 if that is unknown.
func Memory() int64 { return limitByCgroups(os.DirFS("/"), physicalMemory()) }

// limitByCgroups lowers limit to the limits of the process's cgroup and of its ancestors. In a
// container, the cgroup is usually mounted as the root.
func limitByCgroups(root fs.FS, limit int64) int64 {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // missing on other systems
	for line := range strings.Lines(string(groups)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(line, ":")
		files := map[string][]string{"": {"memory.max", "memory.high"}, "memory": {"memory.limit_in_bytes"}}[controller]
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			for _, name := range files {
				text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", controller, group, name))
				if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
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
