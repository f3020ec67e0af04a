package json

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
)

// Commands returns the JSON.* commands.
func Commands() []*commands.Command {
	set := grows("json.set", -4, cmdSet, "Sets the values at a path, or adds a member.")
	set.Prepare = parseSet
	merge := grows("json.merge", 4, cmdMerge, "Merges a patch into the values at a path.")
	merge.Prepare = parseValues(3, 1)
	mset := grows("json.mset", -4, cmdMSet, "Sets values in several documents, atomically.")
	mset.Keys = commands.KeyArgRange{First: 1, Last: -1, Step: 3}
	mset.Prepare = parseValues(3, 3)
	mget := reads("json.mget", -3, cmdMGet, "Returns the values at a path in several documents.")
	mget.Keys.Last = -2
	mget.Flags |= commands.Pin
	forget := writes("json.forget", -2, cmdDel, "Removes the values at a path, like JSON.DEL.")
	forget.Event = "json.del"
	arrAppend := grows("json.arrappend", -4, cmdArrAppend, "Appends to the arrays at a path.")
	arrAppend.Prepare = parseValues(3, 1)
	arrInsert := grows("json.arrinsert", -5, cmdArrInsert, "Inserts into the arrays at a path.")
	arrInsert.Prepare = parseValues(4, 1)
	arrPop := writes("json.arrpop", -2, cmdArrPop, "Removes and returns an element of the arrays at a path.")
	arrPop.Takes = true

	return commands.WithDocGroup("json", []*commands.Command{
		set, merge, mset, mget, forget, arrAppend, arrInsert, debugCommand(),
		reads("json.get", -2, cmdGet, "Returns the values at paths as JSON text."),
		reads("json.resp", -2, cmdRESP, "Returns the values at a path as nested replies."),
		reads("json.type", -2, cmdType, "Returns the types of the values at a path."),
		reads("json.strlen", -2, cmdStrLen, "Returns the lengths of the strings at a path."),
		reads("json.arrlen", -2, cmdArrLen, "Returns the lengths of the arrays at a path."),
		reads("json.arrindex", -4, cmdArrIndex, "Finds a value in the arrays at a path."),
		reads("json.objlen", -2, cmdObjLen, "Counts the members of the objects at a path."),
		reads("json.objkeys", -2, cmdObjKeys, "Returns the names in the objects at a path."),
		writes("json.del", -2, cmdDel, "Removes the values at a path."),
		writes("json.clear", -2, cmdClear, "Empties the arrays and objects at a path, and sets its numbers to 0."),
		writes("json.toggle", 3, cmdToggle, "Inverts the booleans at a path."),
		writes("json.numincrby", 4, arithmetic(document.Add), "Adds to the numbers at a path."),
		writes("json.nummultby", 4, arithmetic(document.Multiply), "Multiplies the numbers at a path."),
		writes("json.numpowby", 4, arithmetic(document.Power), "Raises the numbers at a path to a power."),
		arrPop,
		writes("json.arrtrim", 5, cmdArrTrim, "Keeps a range of the arrays at a path."),
		grows("json.strappend", -3, cmdStrAppend, "Appends to the strings at a path."),
	})
}

// since is the first version of Redis that includes the commands.
const since = "8.0.0"

func reads(name string, arity int, h handler, doc string) *commands.Command {
	return &commands.Command{
		Name: name, Arity: arity, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access",
		Since: since, Doc: doc, Do: h.do,
	}
}

func writes(name string, arity int, h handler, doc string) *commands.Command {
	return &commands.Command{
		Name: name, Arity: arity, Flags: commands.Write, Keys: commands.Key1, Specs: "RW access update",
		Since: since, Doc: doc, Do: h.do, Event: name,
	}
}

func grows(name string, arity int, h handler, doc string) *commands.Command {
	cmd := writes(name, arity, h, doc)
	cmd.Flags |= commands.DenyOOM
	return cmd
}

func debugCommand() *commands.Command {
	memory := reads("memory", -3, cmdDebugMemory, "Returns the stored bytes of the values at a path.")
	memory.Keys = commands.Key2
	return &commands.Command{
		Name: "json.debug", Arity: -2, Flags: commands.NoCategories, Since: since,
		Doc: "Describes how documents are stored.", Do: commands.FailMissingSubcommand,
		Subs: []*commands.Command{memory, {Name: "help", Arity: 2, Doc: "Lists the subcommands.", Do: cmdDebugHelp}},
	}
}
