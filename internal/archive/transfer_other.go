//go:build !linux

package archive

import "os"

// startWriteBack does nothing, because only Linux has such a call.
func startWriteBack(*os.File, int64, int64) {}
