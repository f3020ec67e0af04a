// Package refusal converts the refusals of package failover to those of the admin API, and declares
// the reasons that only a group can have. docs/reference/promotion-refusals.md lists all reasons.
package refusal
