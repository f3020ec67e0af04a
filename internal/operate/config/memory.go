package config

import (
	"cmp"

	"repld/internal/base/membudget"
	"repld/internal/base/platform"
	"repld/internal/operate/settings"
)

const (
	minMemory = settings.Size(128 << 20)
	// autoCache stands for "state.cache: auto" until limits.memory is known.
	autoCache        = settings.Size(-1)
	minAutoCache     = settings.Size(16 << 20)
	unknownAutoCache = settings.Size(160 << 20)
	maxAutoMemtable  = settings.Size(32 << 20)
	// minWriteMemory is what a group takes under writes, however small its memtables are.
	minWriteMemory = settings.Size(5 << 20)
)

// memoryDivisors maps each size whose default shrinks with the memory to the fraction of the memory
// that the default may take.
var memoryDivisors = map[string]int64{"state.cache": 4, "state.memtable": 32, "wal.memory_tail": 64, "limits.queue_bytes": 16}

// Memory returns the memory budget of the process in bytes: limits.memory, or else the memory of
// the cgroup or machine. It returns 0 if that is unknown.
func (c *Config) Memory() int64 { return cmp.Or(int64(c.Limits.Memory), platform.Memory()) }

// fitToMemory resolves "state.cache: auto", and lowers the defaults that are too large for the
// memory. It changes no size that was set.
func (c *Config) fitToMemory() {
	memory := c.Memory()
	auto := c.State.Cache == autoCache
	if auto {
		c.State.Cache = autoCacheSize(memory)
	}
	if memory == 0 || c.Role == RoleWitness {
		return
	}
	for _, f := range fields(c) {
		if divisor := memoryDivisors[f.Key]; divisor > 0 && c.sources[f.Key].kind == "default" {
			f.Value.SetInt(min(f.Value.Int(), max(memory/divisor>>20, 1)<<20))
		}
	}
	if auto && c.sources["state.memtable"].kind == "default" {
		c.growMemtables()
	}
}

// growMemtables gives a part of an automatic cache to the two memtables, so that compactions write
// less. The working memory stays the same, and both still fit into the disk reserve.
func (c *Config) growMemtables() {
	size := min(maxAutoMemtable, c.State.Cache/8, cmp.Or(c.Disk.Reserve/2, maxAutoMemtable))
	if more := size>>20<<20 - c.State.Memtable; more > 0 {
		c.State.Memtable += more
		c.State.Cache -= 2 * more
	}
}

// fitMemtableToGroups lowers the least share of a default memtable. Under heavy writes, each group
// has up to four of them.
func (c *Config) fitMemtableToGroups(groups int) {
	if memory := c.Memory(); memory > 0 && c.sources["state.memtable"].kind == "default" {
		c.State.Memtable = min(c.State.Memtable, settings.Size(max(memory/10/int64(groups)>>20, 1)<<20))
	}
}

// autoCacheSize returns what "state.cache: auto" means for a process with the given memory, which
// is 0 if unknown. Most is left to the page cache, which holds the same data compressed.
func autoCacheSize(memory int64) settings.Size {
	if memory == 0 {
		return unknownAutoCache
	}
	return max(settings.Size(memory/4>>20<<20), minAutoCache)
}

// checkMemory checks limits.memory against the caches of all groups. It ignores the memory of the
// machine, because a file may be checked on another one.
func (c *Config) checkMemory(p *problems) {
	memory := c.Limits.Memory
	var caches settings.Size
	for _, g := range c.GroupConfigs() {
		if g.Role != RoleWitness {
			caches += g.State.Cache + max(2*g.State.Memtable, minWriteMemory)
		}
	}
	room := memory - settings.Size(membudget.Reserve(int64(memory)))
	switch {
	case memory == 0:
	case memory < minMemory:
		c.reportError(p, "limits.memory", "%v is less than %v, which a node needs", memory, minMemory)
	case caches > room:
		c.reportWarning(p, "limits.memory", "%v will be exceeded when caches and memtables of %v fill: raise it, or lower state.cache",
			memory, caches)
	}
}
