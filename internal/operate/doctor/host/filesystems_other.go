//go:build !linux || portable

package host

// kinds is empty, because file system types are recognized only on Linux.
var kinds map[int64]struct{ name, harm string }
