package control

import (
	"strings"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/info"
	"repld/internal/redis/resp"
)

// ClientTypeFilter returns a predicate that matches clients of the named type, or nil if the type
// is unknown.
func ClientTypeFilter(name string) func(*info.Client) bool {
	switch name {
	case "normal":
		return func(s *info.Client) bool { return !s.Subscribed() && !s.Replica.Load() }
	case "pubsub":
		return (*info.Client).Subscribed
	case "replica", "slave":
		return func(s *info.Client) bool { return s.Replica.Load() }
	case "master":
		return func(*info.Client) bool { return false }
	}
	return nil
}

// killFilter selects the connections that CLIENT KILL closes. Zero fields match every connection.
type killFilter struct {
	id          int64
	addr, laddr *string
	user        *string
	ofType      func(*info.Client) bool
	age         int64     // minimum connection age in seconds
	now         time.Time // time at which the age is measured
	skipMe      bool
}

// Match reports whether the filter selects client s. me is the client that sent CLIENT KILL.
func (f *killFilter) Match(s *info.Client, me *info.Client) bool {
	return !(f.skipMe && s == me) && (f.id == 0 || f.id == s.ID) && (f.addr == nil || *f.addr == s.Addr) &&
		(f.laddr == nil || *f.laddr == s.Laddr) && (f.user == nil || *f.user == s.User()) && (f.ofType == nil || f.ofType(s)) &&
		(f.age == 0 || s.Age(f.now) >= f.age)
}

// ParseKill parses the arguments of CLIENT KILL. User names are checked against a.
func ParseKill(c *commands.Call, a *acl.List) (killFilter, error) {
	if len(c.Args) == 3 { // the old form
		return killFilter{addr: new(string(c.Args[2]))}, nil
	}
	f := killFilter{skipMe: true, now: c.Now}
	for i := 2; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			return f, c.Fail(commands.SyntaxError)
		}
		value := string(c.Args[i+1])
		switch c.LowerArg(i) {
		case "id":
			id, ok := resp.ParseInt(c.Args[i+1])
			if !ok || id < 1 {
				return f, c.Fail("ERR client-id should be greater than 0")
			}
			f.id = id
		case "maxage":
			var err error
			if f.age, err = c.IntArgOrFail(i+1, "ERR maxage is not an integer or out of range"); err != nil {
				return f, err
			}
			if f.age < 1 {
				return f, c.Fail("ERR maxage should be greater than 0")
			}
		case "type":
			f.ofType = ClientTypeFilter(strings.ToLower(value))
			if f.ofType == nil {
				return f, c.Fail("ERR Unknown client type '" + commands.CString(c.Args[i+1]) + "'")
			}
		case "addr":
			f.addr = &value
		case "laddr":
			f.laddr = &value
		case "user":
			if value != "default" && (a == nil || a.Users[value] == nil) {
				return f, c.Fail("ERR No such user '" + commands.CString(c.Args[i+1]) + "'")
			}
			f.user = &value
		case "skipme":
			switch strings.ToLower(value) {
			case "yes":
				f.skipMe = true
			case "no":
				f.skipMe = false
			default:
				return f, c.Fail(commands.SyntaxError)
			}
		default:
			return f, c.Fail(commands.SyntaxError)
		}
	}
	return f, nil
}
