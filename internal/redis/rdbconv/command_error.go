package rdbconv

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"repld/internal/redis/commands"
)

// CommandError describes a command that a Loader could not execute.
type CommandError struct {
	Command string // the name and options
	Key     []byte // the first key, or the first argument of an unknown command; may be nil
	DB      int
	Err     error
}

func (e *CommandError) Error() string {
	if e.Key == nil {
		return fmt.Sprintf("%s: %v", e.Command, e.Err)
	}
	return fmt.Sprintf("%s on key %.100q of database %d: %v", e.Command, e.Key, e.DB, e.Err)
}

func (e *CommandError) Unwrap() error { return e.Err }

// optionPattern guesses which arguments are options. An unsupported option is in no table, and
// quoting every argument would copy values into logs and alarms.
var optionPattern = regexp.MustCompile(`^[A-Z][A-Z-]{1,15}$`)

const maxNamedOptions = 6

// newCommandError describes the failure of args. cmd is nil for an unknown command.
func newCommandError(cmd *commands.Command, db int, args [][]byte, err error) *CommandError {
	e := &CommandError{DB: db, Err: err}
	name := commands.SingleLine(commands.TruncateArg(args[0]))
	if cmd != nil && cmd.ArityOK(len(args)) {
		name = cmd.Full
		cmd.EachKey(args, func(i int, _ commands.KeyAccess) bool { e.Key = args[i]; return false })
	} else if len(args) > 1 {
		e.Key = args[1]
	}
	words := strings.Split(strings.ToUpper(name), "|")
	for _, arg := range args[1:] {
		if len(words) <= maxNamedOptions && optionPattern.Match(arg) &&
			!bytes.Equal(arg, e.Key) && !slices.Contains(words, string(arg)) {
			words = append(words, string(arg))
		}
	}
	e.Command = strings.Join(words, " ")
	return e
}
