//go:build !linux || portable

package platform

import "syscall"

// Linux reports whether this build uses the features that only Linux has.
const Linux = false

// SignalOnParentExit does nothing, because only Linux signals the death of a parent.
func SignalOnParentExit(*syscall.SysProcAttr, syscall.Signal) {}
