package info

import (
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// WriteMemoryStats implements MEMORY STATS with the fields that apply to a dataset on disk.
func WriteMemoryStats(c *commands.Call, diskBytes int64) error {
	if c.View == nil {
		if err := c.Host.OpenView(false); err != nil {
			return err
		}
		defer func() { c.View = nil }()
	}
	defer c.View.SelectDB(c.DB)
	var keys, bytesPerKey int64
	for db := range kv.Databases {
		c.View.SelectDB(db)
		n, err := c.View.Len()
		if err != nil {
			return err
		}
		keys += int64(n)
	}
	if keys > 0 {
		bytesPerKey = diskBytes / keys
	}
	used, peak := residentMemory()
	fields := []struct {
		name  string
		value int64
	}{
		{"peak.allocated", int64(peak)},
		{"total.allocated", int64(used)},
		{"keys.count", keys},
		{"keys.bytes-per-key", bytesPerKey},
		{"dataset.bytes", diskBytes},
	}
	c.W.Map(len(fields) + 1)
	for _, f := range fields {
		c.W.BulkString(f.name)
		c.W.Int(f.value)
	}
	c.W.BulkString("peak.percentage")
	c.W.Double(100 * float64(used) / float64(max(peak, 1)))
	return nil
}
