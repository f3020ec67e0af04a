package commands

import (
	"cmp"
	"strings"
	"sync/atomic"
)

// Flag says how a command is treated. The first group goes over the wire in answers to COMMAND, in this order.
type Flag uint32

const (
	Write       Flag = 1 << iota // makes effects: its batch goes through the sequencer
	Read                         // needs a view
	DenyOOM                      // may take memory
	Admin                        // for operators
	NoScript                     //
	Loading                      // answered while the node recovers
	Stale                        // answered by a standby without a link
	SkipSlowlog                  //
	Fast                         // constant time
	NoAuth                       // answered before the password
	AllowBusy                    //
	NoMulti                      // refused inside MULTI
	Waits                        // for a key to have something
	Movable                      // its keys are not always in the same places
	PubSub                       //
	SkipMonitor                  //
	NoKeys                       // may be called without keys
	NoAsync                      // not while a replica loads beside what it serves

	// Not on the wire.
	Control   // steers the transaction: executed, not queued, inside MULTI
	Sequence  // needs the sequencer without writing: WATCH
	Pin       // reads several keys, which must be of one state
	Alone     // is a batch of its own: must not, or should not for its length, run under the sequencer lock
	Blocking  // may wait: runs outside Step. Implies Alone
	Dangerous // ACL category of its own accord
	NoCats    // no ACL category but its speed's: containers
	Unsaid    // writes, or reads, and Redis does not call it so
	NotTwice  // though it writes nothing: must not be sent again when its answer is lost
	ByActive  // looks at no key, and is for the active all the same
	Own       // changes the connection that it comes over: not for a transaction that another node may execute
)

// wireFlags names the flags that COMMAND answers, by bit.
var wireFlags = [...]string{
	"write", "readonly", "denyoom", "admin", "noscript", "loading", "stale", "skip_slowlog", "fast", "no_auth", "allow_busy", "no_multi", "blocking", "movablekeys", "pubsub", "skip_monitor", "no_mandatory_keys", "no_async_loading",
}

// Command is a row of the table: what COMMAND answers about it, and how it is executed.
type Command struct {
	Name  string // lower-case; full is "client|list" for a subcommand
	Full  string
	Arity int // exact number of arguments, the name included; negative: at least so many
	Flags Flag
	Keys  KeyRange
	Specs string // what is done with the keys, '|' between two: see keySpec
	// Access is what is done with the keys of these arguments, where Specs says variable_flags.
	Access func(args [][]byte) Access
	Tips   string // space between two
	Group  string
	Cats   string // ACL categories of the group, if not the usual ones
	Since  string
	Doc    string
	Subs   []*Command
	Do     func(*Call) error
	// Timeout is the argument that says how long a command with Waits waits; negative: counted from the end.
	Timeout int
	// TimeoutWord stands before it instead, in milliseconds. Without it the command does not wait.
	TimeoutWord string

	specs []keySpec
	Stats commandStats
}

// KeyRange says which arguments are keys: from first to last (negative: from the end) by step. Zero: none.
type KeyRange struct{ First, Last, Step int }

var (
	Key1    = KeyRange{1, 1, 1}
	Key2    = KeyRange{2, 2, 1}
	KeyPair = KeyRange{1, 2, 1}
	KeysAll = KeyRange{1, -1, 1}
	keysKV  = KeyRange{1, -1, 2}
)

// commandStats are counters since start or CONFIG RESETSTAT.
type commandStats struct {
	Calls, Rejected, Failed atomic.Uint64
	Nanos                   latencies
}

func (s *commandStats) Reset() {
	s.Calls.Store(0)
	s.Nanos.reset()
	s.Rejected.Store(0)
	s.Failed.Store(0)
}

func (c *Command) Has(f Flag) bool { return c.Flags&f != 0 }

// ArityOK reports whether n arguments, the name included, may be given.
func (c *Command) ArityOK(n int) bool {
	if c.Arity >= 0 {
		return n == c.Arity
	}
	return n >= -c.Arity
}

// IsWait is WAIT and WAITAOF.
func (c *Command) IsWait() bool { return c.Name == "wait" || c.Name == "waitaof" }

// RunsScript is EVAL, FCALL and their variants.
func (c *Command) RunsScript() bool {
	return strings.HasPrefix(c.Name, "eval") || strings.HasPrefix(c.Name, "fcall")
}

// Table is the commands of one server, by lower-case name, and in the order of their definition.
type Table struct {
	ByName map[string]*Command
	list   []*Command
}

// NewTable makes a table of the commands of some groups, in their order.
func NewTable(groups ...[]*Command) *Table {
	t := &Table{ByName: make(map[string]*Command)}
	for _, group := range groups {
		for _, c := range group {
			t.Add(c)
		}
	}
	return t
}

// Add puts a command behind the others.
func (t *Table) Add(c *Command) {
	c.Full, c.specs = c.Name, parseSpecs(c)
	t.ByName[c.Name] = c
	t.list = append(t.list, c)
	for _, sub := range c.Subs {
		sub.Full, sub.specs = c.Name+"|"+sub.Name, parseSpecs(sub)
		sub.Group, sub.Since = cmp.Or(sub.Group, c.Group), cmp.Or(sub.Since, c.Since)
	}
}

const longestName = 32

// Lookup finds the command, or subcommand, that args call. With a container and an unknown subcommand it returns nil and
// the container.
func (t *Table) Lookup(args [][]byte) (cmd, container *Command) {
	var lower [longestName]byte
	name := args[0]
	if len(name) > longestName {
		return nil, nil
	}
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		lower[i] = c
	}
	cmd = t.ByName[string(lower[:len(name)])]
	if cmd == nil || len(cmd.Subs) == 0 || len(args) == 1 {
		return cmd, nil
	}
	for _, sub := range cmd.Subs {
		if EqualFold(args[1], sub.Name) {
			return sub, nil
		}
	}
	return nil, cmd
}

// find resolves "name" or "name|sub" as the COMMAND subcommands take it.
func (t *Table) find(name []byte) *Command {
	parts := strings.SplitN(strings.ToLower(string(name)), "|", 2)
	cmd := t.ByName[parts[0]]
	if cmd == nil || len(parts) == 1 {
		return cmd
	}
	for _, sub := range cmd.Subs {
		if sub.Name == parts[1] {
			return sub
		}
	}
	return nil
}

// Each visits all commands and subcommands.
func (t *Table) Each(fn func(*Command)) {
	for _, c := range t.list {
		fn(c)
		for _, sub := range c.Subs {
			fn(sub)
		}
	}
}

// EqualFold compares without regard to ASCII case; lower is lower-case.
func EqualFold(b []byte, lower string) bool {
	if len(b) != len(lower) {
		return false
	}
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}
