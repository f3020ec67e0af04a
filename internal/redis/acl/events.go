package acl

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/keyspace"
)

// EventsRule lets a user get the parameter [keyspace.Parameter], and add classes to it. A later
// rule that denies CONFIG GET or CONFIG SET removes it. It has the form of a first argument, which
// release 0.9.0 accepts and stores, and which allows nothing there, because it names no database.
const EventsRule = "+select|keyspace-events"

// ConcernsOnlyEvents reports whether a command is a CONFIG GET or CONFIG SET of
// [keyspace.Parameter] and nothing else.
func ConcernsOnlyEvents(cmd *commands.Command, args [][]byte) bool {
	single := (cmd.Full == "config|get" && len(args) == 3) || (cmd.Full == "config|set" && len(args) == 4)
	return single && commands.EqualFold(args[2], keyspace.Parameter)
}

// HowToGrant returns the step that gives the user a rule.
func (u *User) HowToGrant(rule string) string {
	if u.Replicated {
		return "run replctl user set " + u.Name + " --rules '" + rule + "'"
	}
	return "add " + rule + " to the line of " + u.Name + " in the ACL file of each data node, and reload them"
}
