package commands

import (
	"cmp"
	"slices"
	"strings"
)

// Flag is a set of command properties. COMMAND reports the first group of flags, in this order.
type Flag uint32

const (
	Write       Flag = 1 << iota // modifies data, so its batch goes through the sequencer
	Read                         // needs a view
	DenyOOM                      // may increase memory use
	Admin                        // for operators
	NoScript                     // not allowed in scripts
	Loading                      // allowed while the node recovers
	Stale                        // allowed on a disconnected standby
	SkipSlowlog                  // omitted from SLOWLOG
	Fast                         // constant time
	NoAuth                       // allowed before authentication
	AllowBusy                    // allowed while a script is running
	NoMulti                      // refused inside MULTI
	WaitsForKey                  // may block until a key has data
	MovableKeys                  // key positions depend on the arguments
	PubSub                       // a Pub/Sub command
	SkipMonitor                  // omitted from MONITOR
	NoKeys                       // may be called without keys
	NoAsync                      // Redis rejects it during asynchronous loading

	// The remaining flags are internal; COMMAND does not report them.
	Control      // transaction control: executed, not queued, inside MULTI
	Sequence     // needs the sequencer without writing: WATCH
	Pin          // reads several keys, which must come from one snapshot
	Unbatched    // runs as its own batch: unsafe or too slow under the sequencer lock
	Blocking     // may block, so it runs outside Step; implies Unbatched
	Dangerous    // is in the @dangerous ACL category even without Admin
	NoCategories // has no ACL category except @fast or @slow (containers)
	HideAccess   // hides Read and Write from COMMAND and ACLs, to match Redis
	NoRetry      // writes nothing, but must not be resent if its reply is lost
	ActiveOnly   // uses no key, but must run on the active
	ChangesConn  // changes connection state, so a transaction with it cannot be forwarded
	Describes    // reports the status of the group; scripts may call it although it is Unbatched
	Audited      // deletes or changes so much that the server reports who has sent it
)

// wireFlags holds the flag names that COMMAND reports, indexed by bit.
var wireFlags = [...]string{
	"write", "readonly", "denyoom", "admin", "noscript", "loading", "stale", "skip_slowlog", "fast", "no_auth", "allow_busy", "no_multi", "blocking", "movablekeys", "pubsub", "skip_monitor", "no_mandatory_keys", "no_async_loading",
}

// Command is an entry of the command table: the metadata that COMMAND reports and the handler.
type Command struct {
	Name  string // lower case; for a subcommand, Full has the form "client|list"
	Full  string
	Arity int // number of arguments including the name; -n means at least n
	Flags Flag
	Keys  KeyArgRange
	Specs string // key specifications separated by '|'; see keySpec
	// Access returns how the keys are accessed for the given arguments. It is set if Specs contains
	// variable_flags.
	Access        func(args [][]byte) KeyAccess
	Tips          string // separated by spaces
	Group         string
	ACLCategories string // overrides the ACL categories derived from Group
	Since         string
	Doc           string
	Subs          []*Command
	Do            func(*Call) error
	// Takes is set if the client receives or moves what the command removes; see
	// [kv.Txn.SetTaking]. It is implied by a first key with the flags "access delete".
	Takes bool
	// Prepare, if set, does the work that needs only the arguments; see [Call.Prepared].
	Prepare func(args [][]byte) any
	// Module is nil unless the command belongs to one. Event is then its keyspace event, if any.
	Module *Module
	Event  string
	// OnStandby, if set, replaces Do of a Write command on a standby that does not forward it.
	OnStandby func(*Call) error
	// Timeout is the index of the timeout argument of a WaitsForKey command. A negative index
	// counts from the end.
	Timeout int
	// TimeoutKeyword, if set, is the option that precedes the timeout, which is then in
	// milliseconds. The command blocks only if the option is present.
	TimeoutKeyword string

	specs []keySpec
	Stats commandStats
}

// KeyArgRange describes which arguments are keys: First to Last in increments of Step. A negative
// Last counts from the end. The zero value means no keys.
type KeyArgRange struct{ First, Last, Step int }

var (
	Key1    = KeyArgRange{1, 1, 1}
	Key2    = KeyArgRange{2, 2, 1}
	KeyPair = KeyArgRange{1, 2, 1}
	KeysAll = KeyArgRange{1, -1, 1}
)

func (c *Command) Has(f Flag) bool { return c.Flags&f != 0 }

// ArityOK reports whether n arguments, the name included, may be given.
func (c *Command) ArityOK(n int) bool {
	if c.Arity >= 0 {
		return n == c.Arity
	}
	return n >= -c.Arity
}

// IsWait reports whether the command is WAIT or WAITAOF.
func (c *Command) IsWait() bool { return c.Name == "wait" || c.Name == "waitaof" }

// RunsScript reports whether the command is EVAL, FCALL or one of their variants.
func (c *Command) RunsScript() bool {
	return strings.HasPrefix(c.Name, "eval") || strings.HasPrefix(c.Name, "fcall")
}

// Table holds the commands of one server, both by lower-case name and in definition order.
type Table struct {
	ByName  map[string]*Command
	list    []*Command
	modules []*Module
}

// NewTable returns a table of the given commands, in order.
func NewTable(groups ...[]*Command) *Table {
	t := &Table{ByName: make(map[string]*Command)}
	for _, group := range groups {
		for _, c := range group {
			t.Add(c)
		}
	}
	return t
}

// Add appends a command to the table.
func (t *Table) Add(c *Command) {
	c.Full, c.specs = c.Name, parseSpecs(c)
	if c.Takes || strings.HasPrefix(c.Specs, "RW access delete") {
		c.Do = taking(c.Do)
	}
	c.guardData()
	t.ByName[c.Name] = c
	t.list = append(t.list, c)
	if c.Module != nil && !slices.Contains(t.modules, c.Module) {
		t.modules = append(t.modules, c.Module)
	}
	for _, sub := range c.Subs {
		sub.Module = c.Module
		sub.guardData()
		sub.Full, sub.specs = c.Name+"|"+sub.Name, parseSpecs(sub)
		sub.Group, sub.Since = cmp.Or(sub.Group, c.Group), cmp.Or(sub.Since, c.Since)
	}
}

// guardData makes a command that may write data ask before it runs. The effect does not decide:
// after a rollback, a DEL may find no key, and the salvage would then reverse it (R37).
func (c *Command) guardData() {
	// Scripts, REPLD.ONCE and REPLD.RECEIPT write data only through other commands.
	if !c.Has(Write) || c.Has(HideAccess) || c.wrappedAt() > 0 {
		return
	}
	do := c.Do
	c.Do = func(call *Call) error {
		if err := call.Txn.CheckDataWrite(); err != nil {
			return err
		}
		return do(call)
	}
}

func taking(do func(*Call) error) func(*Call) error {
	return func(c *Call) error {
		c.Txn.SetTaking(true)
		defer c.Txn.SetTaking(false)
		return do(c)
	}
}

const maxNameLen = 32

// Lookup returns the command or subcommand that args invoke. For an unknown subcommand, it returns
// nil and the container command.
func (t *Table) Lookup(args [][]byte) (cmd, container *Command) {
	var lower [maxNameLen]byte
	name := args[0]
	if len(name) > maxNameLen {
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

// find resolves "name" or "name|sub", the form that COMMAND subcommands accept.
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

// EqualFold reports whether b equals lower, ignoring ASCII case. lower must be in lower case.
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

// Unwrap returns the command inside REPLD.ONCE and REPLD.RECEIPT, and any other command unchanged.
// It returns nil for a command that is unknown or has the wrong number of arguments.
func (t *Table) Unwrap(cmd *Command, args [][]byte) (*Command, [][]byte) {
	for cmd != nil && cmd.ArityOK(len(args)) {
		at := cmd.wrappedAt()
		if at == 0 {
			return cmd, args
		}
		args = args[at:]
		cmd, _ = t.Lookup(args)
	}
	return nil, nil
}

// wrappedAt returns the index of the argument at which another command begins, or 0.
func (c *Command) wrappedAt() int {
	switch c.Name {
	case "repld.once":
		return 3
	case "repld.receipt":
		return 1
	}
	return 0
}
