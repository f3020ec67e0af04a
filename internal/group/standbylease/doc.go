// Package standbylease lets a standby answer linearizable reads from its own state (R32). Package
// rule makes the decisions. This package supplies it with clocks, frames and calls.
//
//	standby (Holder)                              active (Grantor)
//	  sent = now   ── PathStandbyLease ─────────▶ reads its applied LSN
//	                                              checks the conditions, and notes the lease
//	  lease until  ◀── period, LSNs, horizon ──── keeps expiry from passing the horizon
//	  sent + period − margin
//
// The standby asks once per heartbeat interval, and sooner if a read has met a recent change.
// Nothing is stored. Every data node has a [Ledger], whatever its setting, because every candidate
// must wait for the leases that the other nodes report.
package standbylease
