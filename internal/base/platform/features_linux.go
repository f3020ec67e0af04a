//go:build !portable

package platform

import "syscall"

// Linux reports whether this build uses the features that only Linux has.
const Linux = true

// SignalOnParentExit makes a child process receive s when the thread that started it ends, even if
// the parent is killed.
func SignalOnParentExit(child *syscall.SysProcAttr, s syscall.Signal) { child.Pdeathsig = s }
