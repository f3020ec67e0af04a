// Package glob implements Redis glob patterns, as used by KEYS, SCAN, PSUBSCRIBE, CONFIG GET and
// ACL rules.
package glob
