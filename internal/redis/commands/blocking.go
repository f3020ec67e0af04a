package commands

import (
	"math"
	"strconv"
	"time"
)

// BlockRequest asks the Host to block a command whose keys have no data yet.
type BlockRequest struct {
	Keys       [][]byte
	Timeout    time.Duration      // 0 means no timeout
	RetryAfter time.Duration      // if not 0, it runs again then, even if no key has changed
	Kind       func(i int) string // see backend.Waiter
	OnTimeout  func()             // writes the reply when the timeout expires
}

// BlockOnKeys blocks the command and retries it when one of its keys may have data. Inside a
// transaction or script, it times out immediately.
func (c *Call) BlockOnKeys(w BlockRequest) error {
	if c.InExec || !c.Host.Wait(w) {
		w.OnTimeout()
	}
	return ErrReplied
}

// MayConsume reports whether the command may take data from key. A blocked command may use only the
// key that woke it, because other clients may have waited longer on its other keys.
func (c *Call) MayConsume(key []byte) bool { return !c.Blocked || c.ReadyKey == string(key) }

// SecondsArg parses argument i as a timeout in seconds.
func (c *Call) SecondsArg(i int) (time.Duration, error) {
	x, ok := ParseLongDouble(c.Args[i])
	if !ok {
		return 0, c.Fail("ERR timeout is not a float or out of range")
	}
	seconds, _ := x.f.Float64()
	switch {
	case x.inf > 0 || seconds > math.MaxInt64/1000:
		return 0, c.Fail("ERR timeout is out of range")
	case x.inf < 0 || seconds < 0:
		return 0, c.Fail("ERR timeout is negative")
	case seconds == 0:
		return 0, nil
	}
	return time.Duration(min(math.Ceil(seconds*1000), float64(MaxTimeoutMs))) * time.Millisecond, nil
}

// MaxTimeoutMs caps timeouts, in milliseconds, so that they fit in a time.Duration.
const MaxTimeoutMs = math.MaxInt64 / 2 / int64(time.Millisecond)

// TimeoutIndex returns the index of the timeout in args, or 0 if the command does not block.
func (c *Command) TimeoutIndex(args [][]byte) int {
	switch {
	case !c.Has(WaitsForKey):
		return 0
	case c.TimeoutKeyword == "" && c.Timeout < 0:
		return len(args) + c.Timeout
	case c.TimeoutKeyword == "":
		return c.Timeout
	}
	for i := 1; i+1 < len(args) && !EqualFold(args[i], "streams"); i++ {
		switch {
		case EqualFold(args[i], c.TimeoutKeyword):
			return i + 1
		case EqualFold(args[i], "group"):
			i += 2
		case EqualFold(args[i], "count"):
			i++
		}
	}
	return 0
}

// timeoutArg returns the index, value and unit of the timeout in args. The value is 0 if there is
// none or it is not a number.
func (c *Command) timeoutArg(args [][]byte) (i int, timeout float64, unit time.Duration) {
	i, unit = c.TimeoutIndex(args), time.Second
	if c.TimeoutKeyword != "" {
		unit = time.Millisecond
	}
	if i <= 0 {
		return i, 0, unit
	}
	if x, ok := ParseLongDouble(args[i]); ok {
		timeout, _ = x.f.Float64()
	}
	return i, timeout, unit
}

// BlockTimeout returns how long the command may block on a key, or 0 if args set no limit.
func (c *Command) BlockTimeout(args [][]byte) time.Duration {
	_, timeout, unit := c.timeoutArg(args)
	return time.Duration(min(max(timeout, 0)*float64(unit), 1<<62))
}

// ReduceTimeout returns args with the timeout reduced by the time that the command has already
// waited elsewhere. If no time remains, expired is true and the timeout is one millisecond.
func (c *Command) ReduceTimeout(args [][]byte, waited time.Duration) (shorter [][]byte, expired bool) {
	i, timeout, unit := c.timeoutArg(args)
	if timeout <= 0 {
		return args, false
	}
	left := timeout - float64(waited)/float64(unit)
	shorter = append([][]byte(nil), args...)
	if unit == time.Second {
		shorter[i] = strconv.AppendFloat(nil, max(left, 0.001), 'f', 3, 64)
		return shorter, left < 0.001
	}
	shorter[i] = strconv.AppendInt(nil, int64(max(left, 1)), 10)
	return shorter, left < 1
}

// MillisArg parses argument i as a timeout in milliseconds. 0 means no timeout.
func (c *Call) MillisArg(i int) (time.Duration, error) {
	ms, err := c.IntArgOrFail(i, "ERR timeout is not an integer or out of range")
	if err != nil {
		return 0, err
	}
	if ms < 0 {
		return 0, c.Fail("ERR timeout is negative")
	}
	return time.Duration(min(ms, MaxTimeoutMs)) * time.Millisecond, nil
}
