// Package switchover moves the active role to a standby with the cooperation of the current active,
// immediately or at a scheduled time.
//
//	Source (the active)                   Target (a standby)
//	  Plan: choose and check the target
//	  prepare ────────────────────────▶   pre_promote hook, survey    writes continue
//	  failover.Runner.Switchover: drain
//	  take over ──────────────────────▶   failover.Runner.Promote     writes wait
//
// A failure in the first phase changes nothing and delays no write.
package switchover
