//go:build !linux || portable

package redisdir

// birthTime returns 0, for unknown.
func birthTime(string) int64 { return 0 }
