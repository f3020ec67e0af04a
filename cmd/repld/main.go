// Command repld runs one node of a Redis-compatible, disk-based database with synchronous
// replication and automatic failover.
package main

import (
	"os"
)

func main() {
	os.Exit(execute(commandLine(os.Args), os.Stdout, os.Stderr))
}
