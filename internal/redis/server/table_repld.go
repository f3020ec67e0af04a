package server

import (
	"repld/internal/redis/commands"
)

// repldCommands are those that Redis does not have, for clients that know more than Redis': see package client.
func repldCommands() []*commands.Command {
	return commands.InGroup("repld", []*commands.Command{
		{Name: "repld.epoch", Cats: "@connection", Arity: -1, Flags: commands.NoScript | commands.Loading | commands.Stale | commands.Fast | commands.NoMulti, Since: "1.0.0", Do: own(cmdEpoch),
			Doc: "Returns epoch, role and node names: REPLD.EPOCH [seen]. A node whose epoch is below the one that the client has seen refuses and closes the connection."},
		{Name: "repld.once", Arity: -4, Flags: commands.Write | commands.DenyOOM | commands.NoScript | commands.NoMulti, Since: "1.0.0", Do: own(cmdOnce),
			Doc: "Executes a write at most once: REPLD.ONCE id ttl-ms command [argument ...]. Repeated with the same id within ttl it answers the first result, on a new active too."},
		{Name: "repld.receipt", Arity: -2, Flags: commands.Write | commands.DenyOOM | commands.NoScript | commands.NoMulti, Since: "1.0.0", Do: own(cmdReceipt),
			Doc: "Executes a write and answers [reply, receipt]: REPLD.RECEIPT command [argument ...]. The receipt is epoch/LSN/chain hash; command may be REPLD.ONCE."},
		{Name: "repld.receipts", Cats: "@connection", Arity: 2, Flags: commands.NoScript | commands.Loading | commands.Stale | commands.Fast | commands.NoMulti, Since: "1.0.0", Do: own(cmdReceipts),
			Doc: "With ON, all writes of this connection, and EXEC of any, are answered [reply, receipt]; OFF ends it."},
		{Name: "repld.history", Cats: "@connection", Arity: 2, Flags: commands.NoScript | commands.Loading | commands.Stale | commands.NoMulti | commands.Alone, Since: "1.0.0", Do: own(cmdHistory),
			Doc: "Says whether a receipt's write is in the history of the node that is asked: [in | not-in | unknown, reason]."},
		{Name: "repld.position", Cats: "@connection", Arity: 1, Flags: commands.Read | commands.Unsaid | commands.NoScript | commands.Fast, Since: "1.0.0", Do: own(cmdPosition),
			Doc: "Returns the id from which XREAD of repld:log tells what happens after the state that is read: in MULTI, after the very state of the transaction's reads."},
	})
}
