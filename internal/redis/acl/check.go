package acl

import (
	"slices"

	"repld/internal/redis/commands"
)

// Reason is the kind of a Denial, as ACL LOG names it.
type Reason string

// The reasons for a Denial.
const (
	ReasonCommand Reason = "command"
	ReasonKey     Reason = "key"
	ReasonChannel Reason = "channel"
	ReasonAuth    Reason = "auth"
)

// Denial says what a user was not allowed to use.
type Denial struct {
	Reason Reason
	Object string // the name of the command, key or channel
}

// DenyReason returns the error reply if the user may not execute a command, or "" if the user may.
func (u *User) DenyReason(t *commands.Table, cmd *commands.Command, args [][]byte) string {
	const prefix = "NOPERM this user has no permissions to "
	switch d := u.Check(t, cmd, args); {
	case d == nil:
		return ""
	case d.Reason == ReasonCommand && ConcernsOnlyEvents(cmd, args):
		return prefix + "run the '" + d.Object + "' command. To allow it for keyspace events, " + u.HowToGrant(EventsRule)
	case d.Reason == ReasonCommand:
		return prefix + "run the '" + d.Object + "' command"
	default:
		return prefix + "access one of the " + string(d.Reason) + "s used as arguments"
	}
}

// Check returns nil if the user may execute a command. Authentication commands are always allowed.
// Commands wrapped in REPLD.ONCE and REPLD.RECEIPT are checked too.
func (u *User) Check(t *commands.Table, cmd *commands.Command, args [][]byte) *Denial {
	for cmd != nil && cmd.ArityOK(len(args)) {
		if !cmd.Has(commands.NoAuth) && !u.mayRun(cmd, args) {
			return &Denial{ReasonCommand, cmd.Full}
		}
		if d := u.checkKeys(cmd, args); d != nil {
			return d
		}
		switch cmd.Name {
		case "repld.once":
			args = args[3:]
		case "repld.receipt":
			args = args[1:]
		default:
			return u.checkChannels(cmd, args)
		}
		cmd, _ = t.Lookup(args)
	}
	return nil // an unknown or malformed command fails with its own error
}

func (u *User) mayRun(cmd *commands.Command, args [][]byte) bool {
	isFirst := func(arg string) bool { return len(args) > 1 && commands.EqualFold(args[1], arg) }
	return u.Commands[cmd.Full] || slices.ContainsFunc(u.firstArgs[cmd.Full], isFirst) ||
		(u.events && ConcernsOnlyEvents(cmd, args))
}

func (u *User) checkChannels(cmd *commands.Command, args [][]byte) *Denial {
	switch cmd.Name {
	case "publish", "spublish":
		args = args[:2]
	case "subscribe", "psubscribe", "ssubscribe":
	default:
		return nil
	}
	for _, name := range args[1:] {
		if !u.MayAccessChannel(name, cmd.Name == "psubscribe") {
			return &Denial{ReasonChannel, commands.TruncateArg(name)}
		}
	}
	return nil
}

// checkKeys checks the access that the command needs to each key in args. KV.RANGE can return the
// value of any key, so it requires read access to all keys.
func (u *User) checkKeys(cmd *commands.Command, args [][]byte) (d *Denial) {
	if cmd.Name == "kv.range" {
		if u.MayReadAll() {
			return nil
		}
		return &Denial{ReasonKey, "*"}
	}
	valid := cmd.EachKey(args, func(i int, a commands.KeyAccess) bool {
		if d == nil && !u.MayAccessKey(args[i], a.Read, a.Write) {
			d = &Denial{ReasonKey, commands.TruncateArg(args[i])}
		}
		return true
	})
	if !valid {
		return nil // the command itself rejects malformed key arguments
	}
	if d == nil && (cmd.Name == "sort" || cmd.Name == "sort_ro") && !u.maySort(args) {
		return &Denial{ReasonKey, "*"}
	}
	return d
}
