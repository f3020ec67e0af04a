//go:build !linux

package devcluster

import "syscall"

// exitWithParent does nothing, because only Linux signals the death of a parent.
func exitWithParent(*syscall.SysProcAttr) {}
