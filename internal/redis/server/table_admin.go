package server

import (
	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/rdbconv"
)

// This file declares the commands that concern the connection, the server and its role in the
// group.

// allCommands builds a server's command table.
func allCommands() *commands.Table {
	return commands.NewTable(connectionCommands(), clientCommands(), transactionCommands(),
		datatypes.Commands(), rdbconv.Commands(), replicaCommands(), commands.ScriptCommands(), commands.FunctionCommands(),
		serverCommands(), saveCommands(), replicationCommands(), clusterCommands(),
		diagnosticCommands(), acl.Commands(), pubSubCommands(), relayCommands(), repldCommands())
}

func connectionCommands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale | commands.Fast | commands.NoAuth | commands.AllowBusy
	return commands.WithDocGroup("connection", []*commands.Command{
		{Name: "hello", Arity: -1, Flags: base | commands.Unbatched | commands.ChangesConn, Since: "6.0.0", Doc: "Selects the protocol version, and optionally authenticates and names the connection.", Do: withSession(cmdHello)},
		{Name: "auth", Arity: -2, Flags: base | commands.ChangesConn, Since: "1.0.0", Doc: "Authenticates.", Do: withSession(cmdAuth)},
		{Name: "ping", Arity: -1, Flags: commands.Fast, Tips: "request_policy:all_shards response_policy:all_succeeded", Since: "1.0.0", Doc: "Returns PONG.", Do: withSession(cmdPing)},
		{Name: "echo", Arity: 2, Flags: commands.Loading | commands.Stale | commands.Fast, Since: "1.0.0", Doc: "Returns its argument.", Do: withSession(cmdEcho)},
		{Name: "quit", Arity: -1, Flags: base | commands.Control | commands.Unbatched, Since: "1.0.0", Doc: "Closes the connection.", Do: withSession(cmdQuit)},
		{Name: "reset", Arity: 1, Flags: base | commands.Control | commands.Unbatched, Since: "6.2.0", Doc: "Resets the connection to its initial state.", Do: withSession(cmdReset)},
		{Name: "select", Arity: 2, Flags: commands.Loading | commands.Stale | commands.Fast, Since: "1.0.0", Doc: "Selects one of 16 databases.", Do: commands.CmdSelect},
	})
}

func clientCommands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale
	const admin = base | commands.Admin
	return commands.WithDocGroup("connection", []*commands.Command{
		{Name: "client", Arity: -2, Flags: commands.NoCategories, Since: "2.4.0", Doc: "Client connections.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "id", Arity: 2, Flags: base, Doc: "Returns the connection's ID.", Do: withSession(cmdClientID)},
			{Name: "info", Arity: 2, Flags: base, Tips: "nondeterministic_output", Doc: "Describes the connection.", Do: withSession(cmdClientInfo)},
			{Name: "list", Arity: -2, Flags: admin, Tips: "nondeterministic_output", Doc: "Describes all connections.", Do: withSession(cmdClientList)},
			{Name: "kill", Arity: -3, Flags: admin | commands.Unbatched, Doc: "Closes connections.", Do: withSession(cmdClientKill)},
			{Name: "unblock", Arity: -3, Flags: admin, Doc: "Unblocks a blocked connection.", Do: withSession(cmdClientUnblock)},
			{Name: "pause", Arity: -3, Flags: admin, Doc: "Suspends the writes or all commands of this node's clients for a number of milliseconds.", Do: withSession(cmdClientPause)},
			{Name: "unpause", Arity: 2, Flags: admin, Doc: "Ends CLIENT PAUSE.", Do: withSession(cmdClientUnpause)},
			{Name: "setname", Arity: 3, Flags: base, Doc: "Names the connection.", Do: withSession(cmdClientSetName)},
			{Name: "getname", Arity: 2, Flags: base, Doc: "Returns the connection's name.", Do: withSession(cmdClientGetName)},
			{Name: "setinfo", Arity: 4, Flags: base, Since: "7.2.0", Doc: "Sets the client library's name or version.", Do: withSession(cmdClientSetInfo)},
			{Name: "reply", Arity: 3, Flags: base | commands.ChangesConn, Doc: "Turns replies off, on, or skips one.", Do: withSession(cmdClientReply)},
			{Name: "tracking", Arity: -3, Flags: base | commands.ChangesConn | commands.Unbatched, Since: "6.0.0", Doc: "Turns invalidation messages for client-side caching on or off.", Do: withSession(cmdClientTracking)},
			{Name: "caching", Arity: 3, Flags: base | commands.ChangesConn, Since: "6.0.0", Doc: "Sets whether the keys that the next command reads are tracked.", Do: withSession(cmdClientCaching)},
			{Name: "trackinginfo", Arity: 2, Flags: base, Since: "6.2.0", Doc: "Returns the connection's tracking settings.", Do: withSession(cmdClientTrackingInfo)},
			{Name: "getredir", Arity: 2, Flags: base, Since: "6.0.0", Doc: "Returns the ID of the connection that receives this one's invalidation messages.", Do: withSession(cmdClientGetRedir)},
			{Name: "no-evict", Arity: 3, Flags: admin, Doc: "Accepted, but has no effect.", Do: withSession(cmdClientNoEvict)},
			{Name: "no-touch", Arity: 3, Flags: base, Since: "7.2.0", Doc: "Accepted, but has no effect.", Do: withSession(cmdClientNoTouch)},
			commands.HelpSubcommand(""),
		}},
	})
}

func serverCommands() []*commands.Command {
	const quiet = commands.Loading | commands.Stale
	const admin = commands.Admin | commands.NoScript | quiet
	return commands.WithDocGroup("server", []*commands.Command{
		commands.IntrospectionCommand(),
		{Name: "info", Arity: -1, Flags: quiet | commands.Dangerous | commands.Unbatched | commands.Describes, Tips: "nondeterministic_output request_policy:all_shards response_policy:special", Since: "1.0.0", Doc: "Describes the server.", Do: withSession(cmdInfo)},
		{Name: "config", Arity: -2, Flags: commands.NoCategories, Since: "2.0.0", Doc: "Settings.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "get", Arity: -3, Flags: admin, Doc: "Returns settings.", Do: withSession(cmdConfigGet)},
			{Name: "set", Arity: -4, Flags: admin | commands.Blocking | commands.Unbatched | commands.Audited, Tips: "request_policy:all_nodes response_policy:all_succeeded", Doc: "Changes settings until the next restart. notify-keyspace-events and json-enabled are persistent and apply to all nodes.", Do: withSession(cmdConfigSet)},
			{Name: "resetstat", Arity: 2, Flags: admin | commands.Unbatched, Doc: "Sets counters to zero.", Do: withSession(cmdConfigResetStat)},
			{Name: "rewrite", Arity: 2, Flags: admin, Doc: "Not supported: edit the configuration file instead.", Do: withSession(cmdConfigRewrite)},
			commands.HelpSubcommand("server"),
		}},
		{Name: "time", Arity: 1, Flags: quiet | commands.Fast, Tips: "nondeterministic_output", Since: "2.6.0", Doc: "Returns the server time.", Do: commands.CmdTime},
		{Name: "shutdown", Arity: -1, Flags: admin | commands.NoMulti | commands.AllowBusy | commands.Blocking | commands.Unbatched, Since: "1.0.0", Doc: "Stops the node.", Do: withSession(cmdShutdown)},
		{Name: "memory", Arity: -2, Flags: commands.NoCategories, Since: "4.0.0", Doc: "Memory use.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "usage", Arity: -3, Flags: commands.Read, Keys: commands.Key2, Specs: "RO", Doc: "Estimates the size of a key in bytes.", Do: commands.MemoryUsage},
			{Name: "stats", Arity: 2, Flags: commands.Unbatched | commands.Describes, Tips: "nondeterministic_output request_policy:all_shards response_policy:special", Doc: "Returns the memory of the process and the size of the data on disk.", Do: withSession(cmdMemoryStats)},
			{Name: "purge", Arity: 2, Doc: "Accepted; the Go runtime releases memory automatically.", Tips: "request_policy:all_shards response_policy:all_succeeded", Do: commands.ReplyOK},
			commands.HelpSubcommand("server"),
		}},
	})
}

func replicationCommands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale
	return commands.WithDocGroup("cluster", []*commands.Command{
		{Name: "role", Arity: 1, Flags: base | commands.Fast | commands.Unbatched, Group: "server", ACLCategories: "@admin @dangerous", Since: "2.8.12", Doc: "Returns the node's role in the group.", Do: withSession(cmdRole)},
		{Name: "wait", Arity: 3, Flags: commands.NoScript | commands.Blocking | commands.Unbatched, Group: "generic", ACLCategories: "@connection", Tips: "request_policy:all_shards response_policy:agg_min", Since: "3.0.0", Doc: "Waits until standbys hold this connection's writes durably.", Do: withSession(cmdWait)},
		{Name: "waitaof", Arity: 4, Flags: commands.NoScript | commands.Blocking | commands.Unbatched, Group: "generic", ACLCategories: "@connection", Tips: "request_policy:all_shards response_policy:agg_min", Since: "7.2.0", Doc: "Waits until this node and standbys hold this connection's writes durably.", Do: withSession(cmdWaitAOF)},
		{Name: "failover", Arity: -1, Flags: commands.Admin | commands.NoScript | commands.Stale | commands.NoMulti | commands.Blocking | commands.Unbatched, Group: "server", Since: "6.2.0", Doc: "Performs a switchover to a standby.", Do: withSession(cmdFailover)},
	})
}

func diagnosticCommands() []*commands.Command {
	const admin = commands.Admin | commands.NoScript | commands.Loading | commands.Stale
	const slow = commands.Admin | commands.Loading | commands.Stale
	const nodes, tip = "request_policy:all_nodes", "nondeterministic_output"
	const special = tip + " " + nodes + " response_policy:special"
	return commands.WithDocGroup("server", []*commands.Command{
		{Name: "monitor", Arity: 1, Flags: admin | commands.Blocking | commands.Unbatched, Since: "1.0.0", Doc: "Shows the commands that this node executes for clients.", Do: withSession(cmdMonitor)},
		{Name: "module", Arity: -2, Flags: commands.NoCategories, Since: "4.0.0", Doc: "Built-in modules.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "list", Arity: 2, Flags: commands.Admin | commands.NoScript, Tips: "nondeterministic_output_order", Doc: "Returns the modules that are enabled.", Do: cmdModuleList},
			commands.HelpSubcommand("server"),
		}},
		{Name: "debug", Arity: -2, Flags: admin | commands.NoMulti | commands.Blocking | commands.Unbatched, Since: "1.0.0", Doc: "For tests. DEBUG HELP lists the supported subcommands.", Do: withSession(cmdDebug)},
		{Name: "slowlog", Arity: -2, Flags: commands.NoCategories, Since: "2.2.12", Doc: "Slow commands.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "get", Arity: -2, Flags: slow, Tips: nodes + " " + tip, Doc: "Returns the latest slow commands.", Do: withSession(cmdSlowlogGet)},
			{Name: "len", Arity: 2, Flags: slow, Tips: nodes + " response_policy:agg_sum " + tip, Doc: "Returns the number of slow log entries.", Do: withSession(cmdSlowlogLen)},
			{Name: "reset", Arity: 2, Flags: slow, Tips: nodes + " response_policy:all_succeeded", Doc: "Clears the slow log.", Do: withSession(cmdSlowlogReset)},
			commands.HelpSubcommand("server"),
		}},
		{Name: "latency", Arity: -2, Flags: commands.NoCategories, Since: "2.8.13", Doc: "Latency events; none are kept.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "latest", Arity: 2, Flags: admin, Tips: special, Doc: "Returns no events.", Do: commands.ReplyEmptyArray},
			{Name: "history", Arity: 3, Flags: admin, Tips: special, Doc: "Returns no samples.", Do: commands.ReplyEmptyArray},
			{Name: "reset", Arity: -2, Flags: admin, Tips: nodes + " response_policy:all_succeeded", Doc: "Returns 0.", Do: commands.ReplyZero},
			{Name: "histogram", Arity: -2, Flags: admin, Tips: special, Doc: "Returns latency histograms of commands.", Do: commands.LatencyHistogram},
			commands.HelpSubcommand("server"),
		}},
	})
}

func transactionCommands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale
	return commands.WithDocGroup("transactions", []*commands.Command{
		{Name: "multi", Arity: 1, Flags: base | commands.Fast | commands.AllowBusy | commands.Control, Since: "1.2.0", Doc: "Begins a transaction.", Do: withSession(cmdMulti)},
		// EXEC is handled by [transaction.exec].
		{Name: "exec", Arity: 1, Flags: base | commands.SkipSlowlog | commands.Control, Since: "1.2.0", Doc: "Executes the transaction as one record.", Do: nil},
		{Name: "discard", Arity: 1, Flags: base | commands.Fast | commands.AllowBusy | commands.Control, Since: "2.0.0", Doc: "Discards the transaction.", Do: withSession(cmdDiscard)},
		{Name: "watch", Arity: -2, Flags: base | commands.Fast | commands.AllowBusy | commands.Control | commands.Sequence, Keys: commands.KeysAll, Specs: "RO", Since: "2.2.0", Doc: "Makes EXEC fail if a key changes before it.", Do: withSession(cmdWatch)},
		{Name: "unwatch", Arity: 1, Flags: base | commands.Fast | commands.AllowBusy, Since: "2.2.0", Doc: "Forgets the watched keys.", Do: withSession(cmdUnwatch)},
	})
}
