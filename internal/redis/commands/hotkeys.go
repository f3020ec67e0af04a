package commands

import "repld/internal/redis/hotkeys"

// CountKeys adds the keys of an executed command to a counter. A script counts by the commands
// that it calls, because it may use other keys than it declares.
func (t *Table) CountKeys(to *hotkeys.Counter, cmd *Command, args [][]byte, db int) {
	cmd, args = t.Unwrap(cmd, args)
	if cmd == nil || cmd.RunsScript() {
		return
	}
	cmd.EachKey(args, func(i int, a KeyAccess) bool {
		to.Add(to.Key(db, args[i]), a.Write)
		return true
	})
}

// maxPendingKeys bounds the accesses that a script holds back until its last attempt. Further ones
// count at once, and thus again if the script is restarted.
const maxPendingKeys = 256

// pendingKey is an access of a script that [Counts.Commit] adds to its counter.
type pendingKey struct {
	to    *hotkeys.Counter
	key   hotkeys.Key
	write bool
}

// addKeys counts the keys of a command that a script calls.
func (c *Counts) addKeys(to *hotkeys.Counter, cmd *Command, args [][]byte, db int) {
	cmd.EachKey(args, func(i int, a KeyAccess) bool {
		c.addKey(pendingKey{to, to.Key(db, args[i]), a.Write})
		return true
	})
}

func (c *Counts) addKey(k pendingKey) {
	if len(c.keys) == maxPendingKeys {
		k.to.Add(k.key, k.write)
		return
	}
	c.keys = append(c.keys, k)
}
