// Package switchover hands a group over with the help of its active, now or at a time that a person names.
//
//	Source (the active)                      Target (a standby)
//	  Plan: who, and is it ready
//	  prepare ───────────────────────────▶   asks the operator's hook, surveys     clients write
//	  failover.Runner.Switchover: drains
//	  take over ─────────────────────────▶   failover.Runner.Promote               writes wait
//
// What fails in the first half has changed nothing, and no write has waited for it.
package switchover
