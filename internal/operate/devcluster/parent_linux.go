package devcluster

import "syscall"

// exitWithParent stops a node even if repld dev is killed.
func exitWithParent(a *syscall.SysProcAttr) { a.Pdeathsig = syscall.SIGKILL }
