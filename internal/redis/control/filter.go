package control

import (
	"net"
	"slices"
	"strings"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
	"repld/internal/redis/resp"
)

// predicate is one condition on a client.
type predicate = func(*info.Client) bool

// ClientFilter selects the connections that CLIENT LIST shows or CLIENT KILL closes.
type ClientFilter struct {
	IDs []int64 // those of the option ID

	conditions map[string]predicate // by option; a repeated option replaces the earlier one
	skipMe     bool
}

// Match reports whether the filter selects client s. me is the client that sent the command.
func (f *ClientFilter) Match(s, me *info.Client) bool {
	for _, holds := range f.conditions {
		if !holds(s) {
			return false
		}
	}
	return !f.skipMe || s != me
}

// ParseFilter parses the arguments of CLIENT LIST or CLIENT KILL. User names are checked against a.
func ParseFilter(c *commands.Call, a *acl.List) (ClientFilter, error) {
	f := ClientFilter{conditions: map[string]predicate{}, skipMe: c.ArgIs(1, "kill")}
	if f.skipMe && len(c.Args) == 3 { // the old form
		f.conditions["addr"], f.skipMe = hasText("addr", string(c.Args[2])), false
		return f, nil
	}
	for i := 2; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			return f, c.Fail(commands.SyntaxError)
		}
		option := c.LowerArg(i)
		name, negated := strings.CutPrefix(option, "not-")
		var holds predicate
		var err error
		switch option {
		case "skipme":
			if f.skipMe = c.ArgIs(i+1, "yes"); !f.skipMe && !c.ArgIs(i+1, "no") {
				return f, c.Fail(commands.SyntaxError)
			}
			continue
		case "id", "not-id":
			var ids []int64
			ids, err = parseIDs(c, i+1)
			i += len(ids) - 1
			if !negated {
				f.IDs = ids
			}
			holds = func(s *info.Client) bool { _, found := slices.BinarySearch(ids, s.ID); return found }
		case "maxage":
			holds, err = atLeast(c, i, (*info.Client).Age)
		case "idle":
			holds, err = atLeast(c, i, (*info.Client).Idle)
		default:
			holds, err = parseCondition(c, a, name, i+1)
		}
		if err != nil {
			return f, err
		}
		f.conditions[option] = func(s *info.Client) bool { return holds(s) != negated }
	}
	return f, nil
}

// parseIDs parses the integers that start at argument i and sorts them. There must be one.
func parseIDs(c *commands.Call, i int) (ids []int64, err error) {
	for _, arg := range c.Args[i:] {
		id, ok := resp.ParseInt(arg)
		if !ok {
			break
		}
		ids = append(ids, id)
	}
	switch slices.Sort(ids); {
	case c.ArgIs(1, "kill") && (ids == nil || ids[0] < 1):
		return nil, c.Fail("ERR client-id should be greater than 0")
	case ids == nil:
		return nil, c.Fail("ERR Invalid client ID")
	}
	return ids, nil
}

// atLeast parses the option at argument i, whose value is a minimum number of seconds.
func atLeast(c *commands.Call, i int, seconds func(*info.Client, time.Time) int64) (predicate, error) {
	least, err := c.IntArgOrFail(i+1, "ERR "+c.LowerArg(i)+" is not an integer or out of range")
	if err == nil && least < 1 {
		err = c.Fail("ERR " + c.LowerArg(i) + " should be greater than 0")
	}
	return func(s *info.Client) bool { return seconds(s, c.Now) >= least }, err
}

// clientFlags holds the flag letters that Valkey knows.
const clientFlags = "OSMPxbtRBdcuAUreTIiEN"

// parseCondition parses argument i, the value of the named filter.
func parseCondition(c *commands.Call, a *acl.List, name string, i int) (predicate, error) {
	value := string(c.Args[i])
	switch name {
	case "type":
		if holds := hasType(strings.ToLower(value)); holds != nil {
			return holds, nil
		}
		return nil, c.Fail("ERR Unknown client type '" + commands.CString(c.Args[i]) + "'")
	case "db":
		db, err := c.IntArgOrFail(i, "ERR DB is not an integer or out of range")
		if _, ok := commands.ParseDatabase(c.Args[i]); err == nil && !ok {
			err = c.Fail("ERR DB number should be between 0 and 15")
		}
		return func(s *info.Client) bool { return s.DB() == db }, err
	case "flags":
		if strings.Trim(value, clientFlags) != "" {
			return nil, c.Fail("ERR Unknown flags found in the provided filter: " + commands.TruncateArg(c.Args[i]))
		}
		return func(s *info.Client) bool { return strings.Trim(value, s.Flags()) == "" }, nil
	case "user":
		if value != "default" && a.Get(value) == nil {
			return nil, c.Fail("ERR No such user '" + commands.CString(c.Args[i]) + "'")
		}
	}
	if textAttributes[name] == nil {
		return nil, c.Fail(commands.SyntaxError)
	}
	return hasText(name, value), nil
}

var textAttributes = map[string]func(*info.Client) string{
	"name":     (*info.Client).Name,
	"user":     (*info.Client).User,
	"addr":     func(s *info.Client) string { return s.Addr },
	"laddr":    func(s *info.Client) string { return s.Laddr },
	"ip":       func(s *info.Client) string { host, _, _ := net.SplitHostPort(s.Addr); return host },
	"lib-name": func(s *info.Client) string { name, _ := s.Library(); return name },
	"lib-ver":  func(s *info.Client) string { _, version := s.Library(); return version },
}

// hasText matches the clients whose attribute is set and equals value.
func hasText(attribute, value string) predicate {
	return func(s *info.Client) bool { return value != "" && textAttributes[attribute](s) == value }
}

// hasType matches the clients of the named type. It returns nil if the type is unknown.
func hasType(name string) predicate {
	switch name {
	case "normal":
		return func(s *info.Client) bool { return !s.Subscribed() && !s.Replica.Load() }
	case "pubsub":
		return (*info.Client).Subscribed
	case "replica", "slave":
		return func(s *info.Client) bool { return s.Replica.Load() }
	case "master", "primary":
		return func(*info.Client) bool { return false }
	}
	return nil
}
