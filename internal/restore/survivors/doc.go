// Package survivors looks for machines that take no part in a restore, but may still run its group.
// [rules.Takeover] judges what it finds.
package survivors
