package commands

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// Call is the execution of one command. There is one a session, used again and again.
type Call struct {
	W       *resp.Writer
	Cmd     *Command
	Args    [][]byte // memory of the reader: valid while the command runs
	Now     time.Time
	NowMs   int64
	View    kv.View // for fRead and fWrite commands
	Txn     *kv.Txn // for fWrite commands
	DB      int     // that its keys are looked for in; see Use
	InExec  bool
	Script  bool   // a script asks
	Again   bool   // the command waits already: one of its keys has changed …
	Woken   string // … this one
	Scratch []byte // for a value that is put together
	// Scattered is set by a command that has read a collection with rows of its own: they must be of one state.
	Scattered bool
	Home      *Home
	Host      Host

	hash   collection.Hash
	set    collection.Set
	list   collection.List
	zset   collection.ZSet
	stream collection.Stream
}

// Home is what the commands of a server share.
type Home struct {
	Table        *Table
	Cursors      cursors
	MaxString    int // the longest string that a key may hold
	Hits, Misses atomic.Uint64
	Scripts      *Scripts
}

// Host is the session that a command was sent to.
type Host interface {
	// OpenView makes what the call reads from now on committed state; with pin it is one state.
	OpenView(pin bool) error
	// GoOn has the rest of a reply written in pieces, after the command; false where it has to be written now.
	GoOn(l *Listing) bool
	// Refuses says why the session's user may not execute a command, "" if it may.
	Refuses(cmd *Command, args [][]byte) string
	// Patience is how long a script may hold up the caller; 0: as long as it may run at all. One that takes longer ends with ErrOverrun.
	Patience() time.Duration
	// Wait has the command executed again when one of its keys may have something; false where it must not wait.
	Wait(w Waiting) bool
}

const (
	SyntaxError = "ERR syntax error"
	errNotInt   = "ERR value is not an integer or out of range"
	NotFloat    = "ERR value is not a valid float"
	WrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errTooLong  = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	ErrNoKey    = "ERR no such key"
)

// ErrReplied is a handler's way to stop after it has answered.
var ErrReplied = errors.New("the command has answered")

// Fail answers an error and stops the handler.
func (c *Call) Fail(text string) error {
	c.W.Error(text)
	return ErrReplied
}

func (c *Call) FailArity() error {
	return c.Fail("ERR wrong number of arguments for '" + c.Cmd.Full + "' command")
}

// FailSubArity is what subcommands answer that count their arguments themselves.
func (c *Call) FailSubArity() error {
	container, _, _ := strings.Cut(strings.ToUpper(c.Cmd.Full), "|")
	return c.Fail("ERR unknown subcommand or wrong number of arguments for '" + Short(c.Args[1]) + "'. Try " + container + " HELP.")
}

// IntArg is argument i as an integer.
func (c *Call) IntArg(i int) (int64, error) {
	v, ok := resp.ParseInt(c.Args[i])
	if !ok {
		return 0, c.Fail(errNotInt)
	}
	return v, nil
}

// IntOr is argument i as an integer; another one is answered with text.
func (c *Call) IntOr(i int, text string) (int64, error) {
	v, ok := resp.ParseInt(c.Args[i])
	if !ok {
		return 0, c.Fail(text)
	}
	return v, nil
}

// RangeArg is argument i as an integer within bounds.
func (c *Call) RangeArg(i int, lo, hi int64) (int64, error) {
	v, err := c.IntArg(i)
	if err == nil && (v < lo || v > hi) {
		return 0, c.Fail("ERR value is out of range, value must between " + resp.FormatInt(lo) + " and " + resp.FormatInt(hi))
	}
	return v, err
}

// Is reports whether argument i is the option name, which is lower-case.
func (c *Call) Is(i int, name string) bool { return EqualFold(c.Args[i], name) }

func (c *Call) LowerArg(i int) string { return strings.ToLower(string(c.Args[i])) }

// Str is the string that key holds; its Value is valid until the next use of the view.
func (c *Call) Str(key []byte) (e kv.Entry, ok bool, err error) {
	e, ok, err = c.View.Get(key)
	if err != nil {
		return e, false, err
	}
	if ok && e.Type != kv.TypeString {
		return e, false, c.Fail(WrongType)
	}
	return e, ok, nil
}

// Hit counts a lookup of a command that reads.
func (c *Call) Hit(ok bool) {
	if ok {
		c.Home.Hits.Add(1)
		return
	}
	c.Home.Misses.Add(1)
}

// put sets a string. An expiry that has passed deletes the key at once: no record keeps a key that nobody could see.
func (c *Call) put(key, value []byte, expireAt int64) error {
	if expireAt != 0 && expireAt <= c.NowMs {
		_, err := c.Txn.Delete(key)
		return err
	}
	return c.Txn.Set(key, value, expireAt)
}

// expireArg is argument i as the time at which a key expires, unix milliseconds. unit is how many milliseconds 1 stands
// for, and it counts from now if relative.
func (c *Call) expireArg(i int, unit int64, relative bool) (int64, error) {
	v, err := c.IntArg(i)
	if err != nil {
		return 0, err
	}
	if v <= 0 || v > math.MaxInt64/unit {
		return 0, c.failExpire()
	}
	v *= unit
	if relative {
		if v > math.MaxInt64-c.NowMs {
			return 0, c.failExpire()
		}
		v += c.NowMs
	}
	return v, nil
}

func (c *Call) failExpire() error {
	return c.Fail("ERR invalid expire time in '" + c.Cmd.Full + "' command")
}

// Text ends at the first zero byte, as Redis prints arguments.
func Text(b []byte) string {
	if i := bytes.IndexByte(b, 0); i >= 0 {
		b = b[:i]
	}
	return string(b)
}
func Short(b []byte) string {
	s := Text(b)
	return s[:min(len(s), MaxShown)]
}

const MaxShown = 128

// NameOK allows printable ASCII without the space, because CLIENT LIST separates by spaces.
func NameOK(b []byte) bool {
	for _, c := range b {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}

// SingleLine makes a text fit into an error reply.
func SingleLine(s string) string {
	return strings.NewReplacer("\r", " ", "\n", " ").Replace(s)
}
