package client

import (
	"context"
	"encoding"
	"errors"
	"fmt"
	"net"
	"time"
)

// Command is a command of [Client.Pipeline].
type Command struct {
	kind commandKind
	id   string
	args []any
}

// commandKind says after which outcomes a command is sent again.
type commandKind uint8

const (
	kindWrite commandKind = iota
	kindRead
	kindDo
)

// Read returns a command that is retried like [Client.Read].
func Read(args ...any) Command { return Command{kind: kindRead, args: args} }

// Write returns a command that is retried like [Client.Write].
func Write(args ...any) Command { return Command{kind: kindWrite, args: args} }

// Do returns a command that is executed at most once, like [Client.Do].
func Do(id string, args ...any) Command { return Command{kind: kindDo, id: id, args: args} }

// Result is what the single call of a [Command] would have returned.
type Result struct {
	Value any
	Err   error
}

// Pipeline sends commands in one round trip, and returns a result for each. The error is the first
// of the results' errors other than [ErrNil]. Options.Timeout and Options.Attempt apply to all
// commands together.
//
// The commands run in their order, but are no transaction: other clients' commands can run between
// them, and a failure of one does not stop the others. Each is retried as its single call would be,
// together with the reads after it. But a read never runs again after a later write of its pipeline
// may have run, and ends with [ErrUnknown] instead. If one command is invalid, none is sent.
func (c *Client) Pipeline(ctx context.Context, commands ...Command) ([]Result, error) {
	calls, results := make([]call, len(commands)), make([]Result, len(commands))
	pending := make([]*call, len(commands))
	for i, command := range commands {
		var err error
		if calls[i], err = c.newCall(command); err == nil {
			err = checkEncodable(command.args)
		}
		if err != nil {
			for i := range results {
				results[i].Err = err
			}
			return results, err
		}
		pending[i] = &calls[i]
	}
	c.callWithRetry(ctx, pending)
	var first error
	for i := range calls {
		results[i] = calls[i].Result
		if err := calls[i].Err; first == nil && !errors.Is(err, ErrNil) {
			first = err
		}
	}
	return results, first
}

// checkEncodable refuses the arguments that go-redis would refuse, which it does only after it has
// sent the commands before them.
func checkEncodable(args []any) error {
	for _, arg := range args {
		switch v := arg.(type) {
		case nil, string, []byte, bool, float32, float64, time.Time, time.Duration, net.IP,
			int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64, uintptr,
			*string, *bool, *float32, *float64, *time.Time, *time.Duration,
			*int, *int8, *int16, *int32, *int64, *uint, *uint8, *uint16, *uint32, *uint64, *uintptr:
		case encoding.BinaryMarshaler:
			if _, err := v.MarshalBinary(); err != nil {
				return fmt.Errorf("%w: %w", errNotEncoded, err)
			}
		default:
			return fmt.Errorf("%w: %T does not implement encoding.BinaryMarshaler", errNotEncoded, arg)
		}
	}
	return nil
}
