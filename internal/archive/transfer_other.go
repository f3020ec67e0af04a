//go:build !linux

package archive

// startWriteBack does nothing, because only Linux has such a call.
func startWriteBack(uintptr, int64, int64) {}
