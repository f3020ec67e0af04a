//go:build !linux || portable

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "repld-address runs only on Linux, because it assigns the address through netlink")
	os.Exit(2)
}
