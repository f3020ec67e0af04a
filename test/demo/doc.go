// Package demo contains end-to-end tests that print their steps for a reader. They need only Go,
// and no root.
//
// `make demo` starts three nodes with automatic failover, kills one active and freezes the next. It
// verifies that clients of the surviving node saw no error, and that no acknowledged write was
// lost. Its last line has the longest wait of a client for the first promotion:
//
//	demo: acked=N lost=0 fenced=ok verify=ok promote_ms=… errors=0
//
// `make demo-timetravel` undoes an accidental DEL under load, by promoting the delayed standby to
// the point just before it.
//
// `make demo-reshard` turns one shard into four under load, and kills an active of each cluster.
//
// `make demo-disaster` destroys all machines of a cluster, and restores it from its archive.
package demo
