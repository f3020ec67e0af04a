package difftest

import (
	"errors"
	"strings"
)

// usedDatabases are the databases that generated commands can select.
var usedDatabases = []string{"0", "1", "2", "15"}

// readers holds, for each type, the command that reads a whole value and its arguments after the
// key.
var readers = map[string][]string{
	"string": {"get"},
	"hash":   {"hgetall"},
	"list":   {"lrange", "0", "-1"},
	"set":    {"smembers"},
	"zset":   {"zrange", "0", "-1", "withscores"},
	"stream": {"xrange", "-", "+"},
}

// compareContents compares the keys of both servers, with their types, values and expiry times.
func compareContents(subject, redis Dial) (*difference, error) {
	here, err1 := open(subject)
	defer here.close()
	there, err2 := open(redis)
	defer there.close()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	p := pair{subject: here, redis: there}
	for _, db := range usedDatabases {
		list := step{commands: [][]string{{"select", db}, {"keys", "*"}}}
		if d, err := p.run(list); d != nil || err != nil {
			return d, err
		}
		read, err := readAllKeys(there)
		if err != nil {
			return nil, err
		}
		if d, err := p.run(read); d != nil || err != nil {
			return d, err
		}
	}
	return nil, nil
}

// readAllKeys returns a step that reads every key in the database that c has selected.
func readAllKeys(c *client) (s step, err error) {
	keys, err := c.ask("keys", "*")
	if err != nil {
		return s, err
	}
	for _, item := range keys.Items {
		key := strings.TrimSuffix(text(item), "\r\n")
		kind, err := c.ask("type", key)
		if err != nil {
			return s, err
		}
		s.commands = append(s.commands, []string{"type", key}, []string{"pexpiretime", key})
		reader := readers[kind.Line]
		if head, _ := c.ask("getrange", key, "0", "3"); text(head) == "HYLL\r\n" {
			reader = []string{"getrange", "16", "-1"} // only Redis caches a count in the header
		}
		if reader != nil {
			s.commands = append(s.commands, join([]string{reader[0], key}, reader[1:]))
		}
	}
	return s, nil
}
