// Command repld runs one node of a Redis-compatible, disk-based database with synchronous
// replication and automatic failover.
package main

import (
	"os"

	"repld/internal/base/largevalue"
)

func main() {
	largevalue.EnableRelease()
	os.Args = hideSecrets(os.Args)
	os.Exit(execute(commandLine(os.Args), os.Stdout, os.Stderr))
}
