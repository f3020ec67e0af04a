// Package diskspace prevents the disk of the data directory from filling up (fault D5).
//
// When the disk is nearly full, writes are refused with -OOM, which clients do not retry blindly,
// and a standby stops receiving the log. A reserve file is deleted, so that the node can flush its
// memory and stop cleanly.
//
// Reads continue, and so do writes that free space ([kv.SpaceEffect]), which lets operators free up
// a volume that holds nothing else. These use the released reserve: pops and trims down to the
// minimum free space, and plain deletions down to half of it. Each check tells the sequencer how
// many bytes that leaves, so the limits also hold between two checks. The store meanwhile trims the
// log that nothing needs. When there is enough space again, the reserve is recreated and writes
// resume.
//
// The package also runs the compactions that free the space of deleted data, and slows writes down
// while compactions are behind (R27).
package diskspace
