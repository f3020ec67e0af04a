package info

import (
	"runtime/metrics"
	"sync"

	"repld/internal/base/platform"
	"repld/internal/redis/commands"
)

// machineMemory is read once, as in Redis.
var machineMemory = sync.OnceValue(platform.MachineMemory)

// heapUsage describes the Go heap in bytes. Each number includes the one before it.
type heapUsage struct {
	allocated uint64 // objects, including garbage
	active    uint64 // the spans that hold them
	resident  uint64 // free spans that were not returned to the system
}

// readHeapUsage does not stop the world, unlike runtime.ReadMemStats.
func readHeapUsage() heapUsage {
	const prefix = "/memory/classes/heap/"
	s := []metrics.Sample{{Name: prefix + "objects:bytes"}, {Name: prefix + "unused:bytes"}, {Name: prefix + "free:bytes"}}
	metrics.Read(s)
	objects, unused, free := s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64()
	return heapUsage{objects, objects + unused, objects + unused + free}
}

func (h heapUsage) fragmentation() float64 { return ratio(h.active, h.allocated) }

func ratio(a, b uint64) float64 { return float64(a) / float64(max(b, 1)) }

// writeBytes writes a field, and the same with a unit.
func (t *replyBuilder) writeBytes(name string, bytes uint64) {
	const units = "KMGTP"
	t.linef("%s:%d", name, bytes)
	for i := len(units); i > 0; i-- {
		if size := uint64(1) << (10 * i); bytes >= size {
			t.linef("%s_human:%.2f%c", name, ratio(bytes, size), units[i-1])
			return
		}
	}
	t.linef("%s_human:%dB", name, bytes)
}

// usedMemory returns what clients compare with maxmemory: the size of the data if that is reported,
// and otherwise the resident memory. The peak of the data is the highest that was reported.
func (f Sources) usedMemory(resident, residentPeak uint64) (used, peak uint64, dataset int64) {
	if limit, _ := f.Status.MaxMemory(0); limit == 0 {
		return resident, residentPeak, f.Status.DiskBytes
	}
	dataset = max(f.Status.Size().Bytes, 0)
	used = uint64(dataset)
	for {
		peak = f.Counters.dataPeak.Load()
		if used <= peak || f.Counters.dataPeak.CompareAndSwap(peak, used) {
			return used, max(used, peak), dataset
		}
	}
}

func (t *replyBuilder) memory() {
	resident, residentPeak := platform.ResidentMemory()
	used, peak, dataset := t.usedMemory(resident, residentPeak)
	heap, scripts, clients := readHeapUsage(), t.c.Shared.Scripts.Usage(), t.clientSums()
	t.linef("# Memory")
	t.writeBytes("used_memory", used)
	t.writeBytes("used_memory_rss", resident)
	t.writeBytes("used_memory_peak", peak)
	t.linef("used_memory_peak_perc:%.2f%%", 100*ratio(used, peak))
	t.linef("used_memory_dataset:%d", dataset)
	t.linef("allocator_allocated:%d", heap.allocated)
	t.linef("allocator_active:%d", heap.active)
	t.linef("allocator_resident:%d", heap.resident)
	t.writeBytes("total_system_memory", uint64(machineMemory()))
	t.writeBytes("used_memory_lua", uint64(scripts.Lua))
	t.writeBytes("used_memory_vm_total", uint64(scripts.Lua+scripts.LuaLibraries))
	t.linef("used_memory_scripts_eval:%d", scripts.Scripts)
	t.linef("number_of_cached_scripts:%d", scripts.Cached)
	t.linef("used_memory_functions:%d", scripts.Libraries)
	t.writeBytes("used_memory_scripts", uint64(scripts.Scripts+scripts.Libraries))
	limit, policy := t.st.MaxMemory(t.c.DB)
	t.writeBytes("maxmemory", uint64(limit))
	t.linef("maxmemory_policy:%s", policy)
	t.linef("allocator_frag_ratio:%.2f", heap.fragmentation())
	t.linef("allocator_frag_bytes:%d", heap.active-heap.allocated)
	t.linef("allocator_rss_ratio:%.2f", ratio(heap.resident, heap.active))
	t.linef("allocator_rss_bytes:%d", heap.resident-heap.active)
	t.linef("mem_fragmentation_ratio:%.2f", heap.fragmentation())
	t.linef("mem_fragmentation_bytes:%d", heap.active-heap.allocated)
	t.linef("mem_clients_slaves:%d", clients.replicaMemory)
	t.linef("mem_clients_normal:%d", clients.memory)
	t.linef("mem_allocator:go")
	t.memoryBudget()
}

func (t *replyBuilder) memoryBudget() {
	u := t.Memory.Usage()
	t.writeBytes("mem_budget", uint64(u.Total))
	t.linef("mem_budget_working:%d", u.Working)
	for _, s := range u.Shares() {
		t.linef("mem_budget_%s:%d", s.Name, s.Bytes)
	}
	t.linef("mem_budget_waiting_clients:%d", u.Waiting)
	t.linef("mem_budget_waits:%d", u.Waits)
	t.linef("mem_budget_refusals:%d", u.Refusals)
}

// WriteMemoryStats implements MEMORY STATS with the fields that apply to a dataset on disk.
func WriteMemoryStats(c *commands.Call, f Sources) error {
	counts, err := keyCounts(c, f.Status.Local)
	if err != nil {
		return err
	}
	used, peak, dataset := f.usedMemory(platform.ResidentMemory())
	var keys, bytesPerKey int64
	for _, n := range counts {
		keys += n
	}
	if keys > 0 {
		bytesPerKey = dataset / keys
	}
	heap, scripts, clients := readHeapUsage(), c.Shared.Scripts.Usage(), sumClients(f.Clients())
	sizes := []struct {
		name  string
		value int64
	}{
		{"peak.allocated", int64(peak)},
		{"total.allocated", int64(used)},
		{"clients.slaves", clients.replicaMemory},
		{"clients.normal", clients.memory},
		{"lua.caches", scripts.Scripts},
		{"functions.caches", scripts.Libraries},
		{"keys.count", keys},
		{"keys.bytes-per-key", bytesPerKey},
		{"dataset.bytes", dataset},
		{"allocator.allocated", int64(heap.allocated)},
		{"allocator.active", int64(heap.active)},
		{"allocator.resident", int64(heap.resident)},
		{"allocator-fragmentation.bytes", int64(heap.active - heap.allocated)},
		{"allocator-rss.bytes", int64(heap.resident - heap.active)},
		{"fragmentation.bytes", int64(heap.active - heap.allocated)},
	}
	ratios := []struct {
		name  string
		value float64
	}{
		{"peak.percentage", 100 * ratio(used, peak)},
		{"allocator-fragmentation.ratio", heap.fragmentation()},
		{"allocator-rss.ratio", ratio(heap.resident, heap.active)},
		{"fragmentation", heap.fragmentation()},
	}
	c.W.Map(len(sizes) + len(ratios))
	for _, f := range sizes {
		c.W.BulkString(f.name)
		c.W.Int(f.value)
	}
	for _, f := range ratios {
		c.W.BulkString(f.name)
		c.WriteDouble(f.value)
	}
	return nil
}
