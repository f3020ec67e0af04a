// Package refusal converts the refusals of package failover to those of the admin API, and declares
// the reasons that only a group can have. docs/operating/promote.md lists all reasons.
package refusal
