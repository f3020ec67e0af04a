//go:build !linux

package host

// kinds of file systems are known on Linux only.
var kinds map[int64]struct{ name, harm string }
