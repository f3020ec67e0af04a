package commands

import "cmp"

// Commands on keys and strings.

func Strings() []*Command {
	const multi, incr = "request_policy:multi_shard", Write | DenyOOM | Fast
	group := []*Command{
		{Name: "get", Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns the string of a key.", Do: cmdGet},
		{Name: "set", Arity: -3, Flags: Write | DenyOOM, Keys: Key1, Specs: "RW access update variable_flags", Access: setAccess, Since: "1.0.0", Doc: "Sets the string of a key, with conditions and expiry.", Do: cmdSet},
		{Name: "setnx", Arity: 3, Flags: incr, Keys: Key1, Specs: "OW insert", Since: "1.0.0", Doc: "Sets the string of a key that does not exist.", Do: cmdSetNX},
		{Name: "setex", Arity: 4, Flags: Write | DenyOOM, Keys: Key1, Specs: "OW update", Since: "2.0.0", Doc: "Sets the string and expiry in seconds of a key.", Do: cmdSetEX},
		{Name: "psetex", Arity: 4, Flags: Write | DenyOOM, Keys: Key1, Specs: "OW update", Since: "2.6.0", Doc: "Sets the string and expiry in milliseconds of a key.", Do: cmdSetEX},
		{Name: "getset", Arity: 3, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Sets the string of a key and returns the previous value.", Do: cmdGetSet},
		{Name: "getdel", Arity: 2, Flags: Write | Fast, Keys: Key1, Specs: "RW access delete", Since: "6.2.0", Doc: "Returns the string of a key and deletes the key.", Do: cmdGetDel},
		{Name: "getex", Arity: -2, Flags: Write | Fast, Keys: Key1, Specs: "RW access update", Since: "6.2.0", Doc: "Returns the string of a key and changes its expiry.", Do: cmdGetEX},
		{Name: "mget", Arity: -2, Flags: Read | Fast | Pin, Keys: KeysAll, Specs: "RO access", Tips: multi, Since: "1.0.0", Doc: "Atomically returns the strings of several keys.", Do: cmdMGet},
		{Name: "mset", Arity: -3, Flags: Write | DenyOOM, Keys: keysKV, Specs: "OW update", Tips: multi + " response_policy:all_succeeded", Since: "1.0.1", Doc: "Sets the strings of several keys, atomically.", Do: cmdMSet},
		{Name: "msetnx", Arity: -3, Flags: Write | DenyOOM, Keys: keysKV, Specs: "OW insert", Tips: multi + " response_policy:agg_min", Since: "1.0.1", Doc: "Sets the strings of several keys if none exists.", Do: cmdMSetNX},
		{Name: "append", Arity: 3, Flags: incr, Keys: Key1, Specs: "RW insert", Since: "2.0.0", Doc: "Appends to the string of a key.", Do: cmdAppend},
		{Name: "strlen", Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "2.2.0", Doc: "Returns the length of the string of a key.", Do: cmdStrLen},
		{Name: "getrange", Arity: 4, Flags: Read, Keys: Key1, Specs: "RO access", Since: "2.4.0", Doc: "Returns part of the string of a key.", Do: cmdGetRange},
		{Name: "substr", Arity: 4, Flags: Read, Keys: Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns part of the string of a key (old name of GETRANGE).", Do: cmdGetRange},
		{Name: "lcs", Arity: -3, Flags: Read | Pin, Keys: KeyPair, Specs: "RO access @1:1", Since: "7.0.0", Doc: "Returns the longest common subsequence of two strings.", Do: cmdLCS},
		{Name: "setrange", Arity: 4, Flags: Write | DenyOOM, Keys: Key1, Specs: "RW update", Since: "2.2.0", Doc: "Overwrites part of the string of a key.", Do: cmdSetRange},
		{Name: "incr", Arity: 2, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Increments the integer value of a key by 1.", Do: cmdIncr},
		{Name: "decr", Arity: 2, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Decrements the integer value of a key by 1.", Do: cmdDecr},
		{Name: "incrby", Arity: 3, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Increments the integer value of a key by a number.", Do: cmdIncrBy},
		{Name: "decrby", Arity: 3, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Decrements the integer value of a key by a number.", Do: cmdDecrBy},
		{Name: "incrbyfloat", Arity: 3, Flags: incr, Keys: Key1, Specs: "RW access update", Since: "2.6.0", Doc: "Increments the floating-point value of a key by a number.", Do: cmdIncrByFloat},
	}
	return InGroup("string", group)
}

func Keys() []*Command {
	const multi = "request_policy:multi_shard response_policy:agg_sum"
	const all = "request_policy:all_shards response_policy:all_succeeded"
	const tip = "nondeterministic_output"
	object := func(name, doc string, do func(*Call) error) *Command {
		return &Command{Name: name, Arity: 3, Flags: Read, Keys: Key2, Specs: "RO", Tips: tip, Group: "generic", Doc: doc, Do: do}
	}
	group := []*Command{
		{Name: "del", Arity: -2, Flags: Write, Keys: KeysAll, Specs: "RM delete", Tips: multi, Since: "1.0.0", Doc: "Deletes keys.", Do: cmdDel},
		{Name: "unlink", Arity: -2, Flags: Write | Fast, Keys: KeysAll, Specs: "RM delete", Tips: multi, Since: "4.0.0", Doc: "Deletes keys (the same as DEL here).", Do: cmdDel},
		{Name: "exists", Arity: -2, Flags: Read | Fast | Pin, Keys: KeysAll, Specs: "RO", Tips: multi, Since: "1.0.0", Doc: "Counts the keys that exist.", Do: cmdExists},
		{Name: "type", Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "1.0.0", Doc: "Returns the type of the value at a key.", Do: cmdType},
		{Name: "touch", Arity: -2, Flags: Read | Fast | Pin, Keys: KeysAll, Specs: "RO", Tips: multi, Since: "3.2.1", Doc: "Counts the keys that exist.", Do: cmdExists},
		{Name: "rename", Arity: 3, Flags: Write, Keys: KeyPair, Specs: "RW access delete|OW update", Since: "1.0.0", Doc: "Renames a key, replacing the target.", Do: cmdRename},
		{Name: "renamenx", Arity: 3, Flags: Write | Fast, Keys: KeyPair, Specs: "RW access delete|OW insert", Since: "1.0.0", Doc: "Renames a key if the target does not exist.", Do: cmdRenameNX},
		{Name: "copy", Arity: -3, Flags: Write | DenyOOM, Keys: KeyPair, Specs: "RO access|OW update", Since: "6.2.0", Doc: "Copies a key.", Do: cmdCopy},
		{Name: "keys", Arity: 2, Flags: Read | Dangerous | Unbatched, Tips: "request_policy:all_shards nondeterministic_output_order", Since: "1.0.0", Doc: "Returns the keys that match a pattern.", Do: cmdKeys},
		{Name: "randomkey", Arity: 1, Flags: Read | Pin | Unbatched, Tips: "request_policy:all_shards nondeterministic_output", Since: "1.0.0", Doc: "Returns a random key.", Do: cmdRandomKey},
		{Name: "scan", Arity: -2, Flags: Read | Unbatched, Tips: "nondeterministic_output request_policy:special", Since: "2.8.0", Doc: "Iterates over the keys of the database.", Do: cmdScan},
		{Name: "flushdb", Arity: -1, Flags: Write | Dangerous, Tips: all, Since: "1.0.0", Doc: "Deletes all keys of the database.", Do: cmdFlushDB},
		{Name: "flushall", Arity: -1, Flags: Write | Dangerous, Tips: all, Since: "1.0.0", Doc: "Deletes all keys of all databases.", Do: cmdFlushAll},
		{Name: "move", Arity: 3, Flags: Write | Fast, Keys: Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Moves a key to another database.", Do: cmdMove},
		{Name: "swapdb", Arity: 3, Flags: Write | Fast | Dangerous, Since: "4.0.0", Doc: "Swaps two databases.", Do: cmdSwapDB},
		{Name: "dbsize", Arity: 1, Flags: Read | Fast, Tips: "request_policy:all_shards response_policy:agg_sum", Since: "1.0.0", Doc: "Counts the keys of the database.", Do: cmdDBSize},
		{Name: "kv.range", Arity: -3, Flags: Read | Unbatched, Since: "1.0.0", Doc: "Returns string keys and their values in byte order of the keys: KV.RANGE start end [LIMIT n] [REV]. The start is inclusive and the end is exclusive; - and + mean unbounded.", Do: cmdKVRange},
		{Name: "object", Arity: -2, Flags: NoCategories, Since: "2.2.3", Doc: "Describes how values are stored.", Do: Container, Subs: []*Command{
			object("encoding", "Returns the encoding that Redis would use.", cmdObjectEncoding),
			object("freq", "Refused: there is no LFU policy.", cmdObjectFreq),
			object("idletime", "Returns 0 for a key that exists.", cmdObjectIdleTime),
			object("refcount", "Returns 1 for a key that exists.", cmdObjectRefCount),
			Help("generic"),
		}},
	}
	for _, c := range group {
		if len(c.Subs) > 0 {
			c.Group = "generic"
		}
	}
	return InGroup("generic", group)
}

func Expiry() []*Command {
	set := func(name, since, doc string) *Command {
		return &Command{Name: name, Arity: -3, Flags: Write | Fast, Keys: Key1, Specs: "RW update", Since: since, Doc: doc, Do: cmdExpire}
	}
	get := func(name, since, tips, doc string) *Command {
		return &Command{Name: name, Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO access", Since: since, Tips: tips, Doc: doc, Do: cmdTTL}
	}
	return InGroup("generic", []*Command{
		set("expire", "1.0.0", "Sets the expiry of a key, seconds from now."),
		set("pexpire", "2.6.0", "Sets the expiry of a key, milliseconds from now."),
		set("expireat", "1.2.0", "Sets the expiry of a key, unix seconds."),
		set("pexpireat", "2.6.0", "Sets the expiry of a key, unix milliseconds."),
		get("ttl", "1.0.0", "nondeterministic_output", "Returns the seconds until a key expires."),
		get("pttl", "2.6.0", "nondeterministic_output", "Returns the milliseconds until a key expires."),
		get("expiretime", "7.0.0", "", "Returns the unix seconds at which a key expires."),
		get("pexpiretime", "7.0.0", "", "Returns the unix milliseconds at which a key expires."),
		{Name: "persist", Arity: 2, Flags: Write | Fast, Keys: Key1, Specs: "RW update", Since: "2.2.0", Doc: "Removes the expiry of a key.", Do: cmdPersist},
	})
}

func InGroup(name string, list []*Command) []*Command {
	for _, c := range list {
		c.Group = cmp.Or(c.Group, name)
	}
	return list
}

func Help(group string) *Command {
	return &Command{Name: "help", Arity: 2, Flags: Loading | Stale, Group: group, Doc: "Lists the subcommands.", Do: cmdHelp}
}

// Introspection returns COMMAND and its subcommands.
func Introspection() *Command {
	const quiet, order = Loading | Stale, "nondeterministic_output_order"
	return &Command{Name: "command", Arity: -1, Flags: quiet, Tips: order, Group: "connection", Since: "2.8.13", Doc: "Describes all commands.", Do: cmdCommand, Subs: []*Command{
		{Name: "count", Arity: 2, Flags: quiet, Doc: "Counts the commands.", Do: cmdCommandCount},
		{Name: "info", Arity: -2, Flags: quiet, Tips: order, Doc: "Describes commands.", Do: cmdCommandInfo},
		{Name: "docs", Arity: -2, Flags: quiet, Tips: order, Doc: "Returns the documentation of commands.", Do: cmdCommandDocs},
		{Name: "list", Arity: -2, Flags: quiet, Tips: order, Doc: "Lists command names.", Do: cmdCommandList},
		{Name: "getkeys", Arity: -4, Flags: quiet, Doc: "Returns the keys of a command line.", Do: cmdCommandGetKeys},
		{Name: "getkeysandflags", Arity: -4, Flags: quiet, Doc: "Returns the keys of a command line and their access flags.", Do: cmdCommandGetKeys},
		Help(""),
	}}
}
