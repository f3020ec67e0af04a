package main

import (
	_ "embed"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
)

// aclUnit runs through aclScript, which is installed as the unit aclAdapter.
const aclUnit, aclAdapter = "unit/acl", "repld-acl"

//go:embed acl.tcl
var aclScript []byte

// prepareACL installs the adapter and the first ACL file of the node in dir.
func prepareACL(sources, dir string) error {
	return errors.Join(
		os.WriteFile(filepath.Join(sources, "tests", aclAdapter+".tcl"), aclScript, 0o644),
		os.WriteFile(filepath.Join(dir, "users.acl"), []byte("user nobody off\n"), 0o600))
}

// relay connects the clients of l to a unix socket until l is closed. The suite speaks only TCP,
// and with an ACL file only the socket admits the default user without a password.
func relay(l net.Listener, socket string) {
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		node, err := net.Dial("unix", socket)
		if err != nil {
			_ = client.Close()
			continue
		}
		go pass(client, node)
		go pass(node, client)
	}
}
