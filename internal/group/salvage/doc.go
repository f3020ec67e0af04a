// Package salvage reapplies the writes of a log suffix that the history lacks, because a node has
// quarantined it or a restore has left it in the archive (R9). It uses ordinary writes.
package salvage
