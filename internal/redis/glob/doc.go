// Package glob matches names with patterns as Redis does: in KEYS, SCAN, PSUBSCRIBE, CONFIG GET and the rules of users.
package glob
