package commands

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
	"repld/internal/base/striped"
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/hotkeys"
	"repld/internal/redis/resp"
)

// Call holds the state of one command execution. Each session has one Call and reuses it.
type Call struct {
	W        *resp.Writer
	Cmd      *Command
	Args     [][]byte // owned by the reader; valid only while the command runs
	Now      time.Time
	NowMs    int64
	View     kv.View // set for Read and Write commands
	Txn      *kv.Txn // set for Write commands
	DB       int     // the selected database; see [Call.UseDB]
	InExec   bool
	Script   bool   // the command was called from a script
	Replay   bool   // an import repeats a command that its source has accepted
	Blocked  bool   // the command is blocked and is being retried because a key changed
	ReadyKey string // the key that changed, if Blocked is set
	Scratch  []byte // reusable buffer for building a value
	// MultiRow is set by a command that has read a collection stored in multiple rows. All of those
	// rows must come from the same snapshot.
	MultiRow bool
	// RandState is restored when a command is restarted. With new choices each time, cached members
	// would be picked more often than others.
	RandState rand.PCG
	// Counts are committed by the Host once the command will not run again.
	Counts Counts
	// ScriptTime keeps a restarted script from getting a new time limit.
	ScriptTime ScriptTime
	Shared     *Shared
	Host       Host
	// ReserveMemory is asked for all of the command's copies; see [Call.Reserve]. It may be nil.
	ReserveMemory func(bytes int) error
	// Granted is the memory that a restarted command has in advance for its record and its reply.
	Granted int
	copied  int
	// Preparation is the result of [Command.Prepare], if the Host has called it.
	Preparation any
	// Precomputation lets a long write read without the sequencer lock.
	Precomputation Precomputation
	precomputing   *precomputationJob // set in the Call that does so

	// Hash, Set and List are reused by each command that opens a key of that type.
	Hash   collection.Hash
	Set    collection.Set
	List   collection.List
	zset   collection.ZSet
	stream collection.Stream
	// ModuleMemo is what a command of a [Module] leaves for the next one. It may be dropped.
	ModuleMemo any
}

// Prepared returns the result of [Command.Prepare], which must not be modified. Where possible, the
// Host has computed it before taking the sequencer lock.
func (c *Call) Prepared() any {
	if c.Preparation != nil {
		return c.Preparation
	}
	return c.Cmd.Prepare(c.Args)
}

// ReleaseCollections drops the collections that earlier commands have opened. Each keeps its
// request alive through the key, and has buffers as large as the largest element written.
func (c *Call) ReleaseCollections() {
	c.Hash = collection.Hash{}
	c.Set = collection.Set{}
	c.List = collection.List{}
	c.zset = collection.ZSet{}
	c.stream = collection.Stream{}
	c.ModuleMemo = nil
}

// Shared holds the state that all commands of a server share.
type Shared struct {
	Table        *Table
	Cursors      cursorTable
	MaxString    int // the longest string that a key may hold
	Hits, Misses striped.Counter
	Scripts      *Scripts
	// OwnsSlot reports whether this group serves a slot. It is nil unless cluster mode is on.
	OwnsSlot func(slots.Slot) bool
	Version  resp.Version // that the server reports
	// AgreedTime converts the host's time to that of the cluster. It is nil outside a server.
	AgreedTime func(time.Time) time.Time
	// Modules returns the enabled modules. It is nil outside a server, where all count as enabled.
	Modules func() layout.ModuleSet
	// HotKeys is set while an operator looks for the keys that are used most.
	HotKeys atomic.Pointer[hotkeys.Counter]
}

// Host is the session that a command was sent to.
type Host interface {
	// OpenView directs the call's further reads to the committed state. If pin is set, they all see
	// the same snapshot.
	OpenView(pin bool) error
	// StreamReply arranges for the rest of a reply to be written in chunks after the command
	// returns. It returns false if the caller must write the reply now.
	StreamReply(l *StreamedArray) bool
	// Refuses returns the reason why the session's user may not execute the command, or "" if it is
	// allowed.
	Refuses(cmd *Command, args [][]byte) string
	// LogRefusal records for ACL LOG that a script called a command that Refuses rejects.
	LogRefusal(cmd *Command, args [][]byte)
	// ScriptBudget returns how long a script may block the calling goroutine; 0 means the full
	// script timeout. A script that exceeds the budget fails with ErrOverrun.
	ScriptBudget() time.Duration
	// Wait blocks the command and retries it when one of its keys may have data. It returns false
	// if blocking is not allowed.
	Wait(w BlockRequest) bool
}

const (
	SyntaxError = "ERR syntax error"
	NotInt      = "ERR value is not an integer or out of range"
	NotFloat    = "ERR value is not a valid float"
	WrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrNoKey    = "ERR no such key"
)

// Redis70Streams reports whether stream commands follow Redis 7.0 where later versions differ. An
// import does so too, because those rules accept the commands of every source.
func (c *Call) Redis70Streams() bool { return c.Shared.Version.Before(resp.Redis72) || c.Replay }

// HasPassed reports whether an expiry time, in Unix milliseconds, is in the past. In an import it
// goes by the time of the record, at which nothing has expired: a later command may renew the key.
// Relative times still count from NowMs.
func (c *Call) HasPassed(at int64) bool {
	if c.Replay {
		return at <= c.Txn.Now().UnixMilli()
	}
	return at <= c.NowMs
}

// WriteDouble writes a floating-point reply as the reported version of Redis does.
func (c *Call) WriteDouble(v float64) { c.W.Double(v, c.Shared.Version) }

// ErrReplied is returned by a handler that stops early after writing its reply.
var ErrReplied = errors.New("the command has answered")

// Fail writes an error reply and returns ErrReplied, which stops the handler.
func (c *Call) Fail(text string) error {
	c.W.Error(text)
	return ErrReplied
}

func (c *Call) FailArity() error {
	return c.Fail("ERR wrong number of arguments for '" + c.Cmd.Full + "' command")
}

// FailSubArity writes the arity error for subcommands that check their own argument count.
func (c *Call) FailSubArity() error {
	container, _, _ := strings.Cut(strings.ToUpper(c.Cmd.Full), "|")
	return c.Fail("ERR unknown subcommand or wrong number of arguments for '" + TruncateArg(c.Args[1]) + "'. Try " + container + " HELP.")
}

// IntArg parses argument i as an integer.
func (c *Call) IntArg(i int) (int64, error) {
	v, ok := resp.ParseInt(c.Args[i])
	if !ok {
		return 0, c.Fail(NotInt)
	}
	return v, nil
}

// IntArgOrFail parses argument i as an integer. If it is not one, it replies with the error text.
func (c *Call) IntArgOrFail(i int, text string) (int64, error) {
	v, ok := resp.ParseInt(c.Args[i])
	if !ok {
		return 0, c.Fail(text)
	}
	return v, nil
}

// IntArgInRange parses argument i as an integer in [lo, hi].
func (c *Call) IntArgInRange(i int, lo, hi int64) (int64, error) {
	v, err := c.IntArg(i)
	if err == nil && (v < lo || v > hi) {
		return 0, c.Fail("ERR value is out of range, value must between " + resp.FormatInt(lo) + " and " + resp.FormatInt(hi))
	}
	return v, err
}

// ArgIs reports whether argument i equals name, ignoring case. name must be in lower case.
func (c *Call) ArgIs(i int, name string) bool { return EqualFold(c.Args[i], name) }

func (c *Call) LowerArg(i int) string { return strings.ToLower(string(c.Args[i])) }

// GetString returns the string stored at key. The entry's Value is valid until the view is used
// again.
func (c *Call) GetString(key []byte) (e kv.Entry, ok bool, err error) {
	e, ok, err = c.View.Get(key)
	if err != nil {
		return e, false, err
	}
	if ok && e.Type != kv.TypeString {
		return e, false, c.Fail(WrongType)
	}
	return e, ok, nil
}

// CountHitOrMiss counts a keyspace hit or miss of a read command.
func (c *Call) CountHitOrMiss(ok bool) {
	if ok {
		c.Counts.hits++
		return
	}
	c.Counts.misses++
}

// FailExpire replies that the expiry time is invalid.
func (c *Call) FailExpire() error {
	return c.Fail("ERR invalid expire time in '" + c.Cmd.Full + "' command")
}

// CString returns b up to its first zero byte, which is how Redis prints arguments.
func CString(b []byte) string {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	return string(b)
}

// TruncateArg shortens an argument for use in an error reply.
func TruncateArg(b []byte) string {
	s := CString(b)
	return s[:min(len(s), MaxEchoedArgLen)]
}

const MaxEchoedArgLen = 128

// IsValidName reports whether b is printable ASCII without spaces, which CLIENT LIST uses as
// separators.
func IsValidName(b []byte) bool {
	for _, c := range b {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}

// SingleLine replaces line breaks with spaces so that s can be used in an error reply.
func SingleLine(s string) string {
	return strings.NewReplacer("\r", " ", "\n", " ").Replace(s)
}
