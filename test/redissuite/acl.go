package main

import (
	_ "embed"
	"os"
	"path/filepath"
)

// aclUnit runs through aclScript, which is installed as the unit aclAdapter.
const aclUnit, aclAdapter = "unit/acl", "repld-acl"

//go:embed acl.tcl
var aclScript []byte

// installACLAdapter adds the adapter to the units in sources.
func installACLAdapter(sources string) error {
	return os.WriteFile(filepath.Join(sources, "tests", aclAdapter+".tcl"), aclScript, 0o644)
}
