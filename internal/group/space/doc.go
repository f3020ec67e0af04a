// Package space keeps the disk that the data directory lies on from filling up (fault D5).
//
// Before it is full, writes are refused with -OOM, which clients do not retry blindly, a standby stops taking the log, and a file that was held in reserve is given back, so that what is in memory can be
// flushed and the node can be stopped cleanly. Reads go on, and so do writes that only remove: they live on what was the reserve, down to half the floor, and are how people make room on a volume that
// holds nothing else. When there is room for the reserve again it is taken, and then writes are taken.
package space
