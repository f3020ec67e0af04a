package main

import (
	"fmt"
	"io"
	"net"
	"strconv"

	"repld/internal/operate/setup"
)

// printPorts prints the ports to open in a firewall, and the address of the status page.
func printPorts(w io.Writer, c *setup.Cluster) {
	clients := strconv.Itoa(c.ClientPort)
	if c.Shards > 1 {
		clients += fmt.Sprintf("-%d", c.ClientPort+c.Shards-1)
	}
	if c.ForwardPort != 0 {
		clients += fmt.Sprintf(" and %d", c.ForwardPort)
	}
	fmt.Fprintf(w, "TCP ports to open: %s for clients", clients)
	if len(c.Nodes) > 1 {
		fmt.Fprintf(w, ", %d between the nodes, and %d only if you use Sentinel", c.Port, c.SentinelPort)
	}
	fmt.Fprintf(w, ".\nEach node has a status page at http://127.0.0.1:%d/.\n", c.AdminPort())
	if len(c.Nodes) > 1 && net.ParseIP(c.Nodes[0].Host).IsLoopback() {
		fmt.Fprintln(w, "Nodes on one machine take the next free port for it. "+
			"Give each its own data, client.socket and\nadmin.socket.")
	}
}
