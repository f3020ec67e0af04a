package server

import (
	"strings"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

// This file says where each command of an agent's client runs. Both ends of a link use it, and a
// command that it does not know runs nowhere (R40).

// agentRoute is where a command of an agent's client runs.
type agentRoute uint8

const (
	// routeNowhere is for what concerns one node, or needs the log.
	routeNowhere agentRoute = iota
	// routeAgent is for what concerns the client's connection. On a link it could change the user.
	routeAgent
	// routeEither runs on the agent, except in a request that needs the active anyway.
	routeEither
	routeActive
)

func agentRouteOf(cmd *commands.Command) agentRoute {
	switch cmd.Full {
	case "hello", "auth", "reset", "quit", "discard", "readonly", "readwrite", "repld.epoch", "client|no-evict",
		"client|list":
		return routeAgent
	case "ping", "echo", "select", "multi", "unwatch":
		return routeEither
	case "exec", "info", "role", "time", "lastsave", "script|kill", "function|kill", "config|get", "module|list",
		"memory|stats", "memory|purge", "acl|whoami", "acl|cat", "acl|genpass", "repld.history",
		"slowlog|get", "slowlog|len":
		return routeActive
	case "config|set": // unless it [administers]
		return routeActive
	}
	group, _, _ := strings.Cut(cmd.Full, "|")
	switch {
	case cmd.Has(commands.Admin):
		return routeNowhere
	case cmd.Has(usesData | commands.ActiveOnly), cmd.IsWait():
		return routeActive
	case group == "client", group == "cluster", changesSubscriptions(cmd):
		return routeAgent
	case group == "command", cmd.Name == "help":
		return routeEither
	}
	return routeNowhere
}

// administers reports whether e has a route, but arguments that only an operator may give. A
// program may turn on keyspace events; see [call.addedEvents].
func administers(e *batchEntry) bool {
	return e.cmd.Full == "config|set" && !acl.ConcernsOnlyEvents(e.cmd, e.args)
}

// refusalOnAgent returns the error with which an agent answers e, or "".
func (s *Session) refusalOnAgent(e *batchEntry) string {
	switch cmd := e.cmd; {
	case subscribes(cmd) && s.tx.open && !s.srv.agent.remote.Report().SubscribesFreely:
		// The active could refuse it only after the transaction's writes.
		return "ERR an agent cannot check the rights for this subscription inside a transaction: send it alone"
	case agentRouteOf(cmd) != routeNowhere && !administers(e):
		return ""
	case cmd.Full == "repld.receipts":
		return "ERR an agent does not support REPLD.RECEIPTS: put REPLD.RECEIPT before each command"
	}
	return "NOPERM an agent does not run the '" + e.cmd.Full + "' command: connect to a node, or use replctl"
}

const errFeedOnAgent = "ERR an agent does not serve the change feed: connect to a node"
