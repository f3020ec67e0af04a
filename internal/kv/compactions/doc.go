// Package compactions decides when a state's tables are compacted (R27).
//
// Pebble compacts a level that has grown too large, and tables that are dense with tombstones. The
// [Scheduler] grants these compactions, and the [Pacer] lets them yield to clients. Pebble does not
// see tombstones in a memtable, leaves a few sublevels in L0 for ever, and counts neither the rows
// that scans skip nor the size of the data that L0 deletes. [Waste] adds up these costs by key
// range, and names a range once compacting it costs less. The total cost is then at most twice the
// optimum (the ski rental problem).
package compactions
