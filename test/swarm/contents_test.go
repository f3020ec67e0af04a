//go:build e2e

package swarm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"repld/test/support/cluster"
)

// contents is all that clients can read from a server.
type contents map[name]value

type name struct {
	db  int // libraries for a function library
	key string
}

const libraries = -1

// value holds what the change feed would say of a key: "type", "expires_ms", "value", and "+NAME"
// for each element. Streams also have "groups". A value that contradicts itself has "problem".
type value map[string]string

func (s *server) contents() contents {
	all := contents{}
	for db := range databases {
		for _, key := range texts(s.do(db, "KEYS", "*")) {
			all[name{db, key}] = s.value(name{db, key})
		}
	}
	for _, library := range items(s.do(0, "FUNCTION", "LIST", "WITHCODE")) {
		fields := pairs(texts(library))
		all[name{libraries, fields["library_name"]}] = value{"value": fields["library_code"]}
	}
	return all
}

func pairs(list []string) value {
	v := value{}
	for ; len(list) >= 2; list = list[2:] {
		v[list[0]] = list[1]
	}
	return v
}

func (s *server) value(n name) value {
	ask := func(command string, args ...string) any {
		return s.do(n.db, append([]string{command, n.key}, args...)...)
	}
	v := value{"type": text(ask("TYPE")), "expires_ms": strings.Replace(text(ask("PEXPIRETIME")), "-1", "0", 1)}
	elements, count := value{}, ""
	switch v["type"] {
	case "list":
		count = "LLEN"
		for i, e := range texts(ask("LRANGE", "0", "-1")) {
			elements[strconv.Itoa(i)] = e
		}
	case "set":
		count = "SCARD"
		for _, member := range texts(ask("SMEMBERS")) {
			elements[member] = ""
		}
	case "hash":
		count, elements = "HLEN", pairs(texts(ask("HGETALL")))
	case "zset":
		count, elements = "ZCARD", pairs(texts(ask("ZRANGE", "0", "-1", "WITHSCORES")))
	case "stream":
		count, v["groups"] = "XLEN", text(ask("XPENDING", "g"))
		v["last id"] = pairs(texts(s.do(n.db, "XINFO", "STREAM", n.key)))["last-generated-id"]
		for _, entry := range items(ask("XRANGE", "-", "+")) {
			maps.Copy(elements, pairs(texts(entry)))
		}
	default:
		v["value"] = text(ask("GET"))
		return v
	}
	if length := text(ask(count)); length != strconv.Itoa(len(elements)) {
		v["problem"] = fmt.Sprintf("%s is %s, but there are %d elements", count, length, len(elements))
	}
	for element, content := range elements {
		v["+"+element] = content
	}
	return v
}

// names returns the names that occur in any of the contents.
func names(all ...contents) []name {
	union := contents{}
	for _, c := range all {
		maps.Copy(union, c)
	}
	return slices.SortedFunc(maps.Keys(union), func(a, b name) int { return cmp.Or(a.db-b.db, cmp.Compare(a.key, b.key)) })
}

// diff returns the first difference, nil if there is none.
func diff(got, want contents) error {
	for _, n := range names(got, want) {
		if err := diffValue(n, got[n], want[n]); err != nil {
			return err
		}
	}
	return nil
}

func diffValue(n name, got, want value) error {
	if maps.Equal(got, want) {
		return nil
	}
	fields := slices.AppendSeq(slices.Sorted(maps.Keys(got)), maps.Keys(want))
	field := fields[slices.IndexFunc(fields, func(f string) bool { return got.show(f) != want.show(f) })]
	return fmt.Errorf("key %q of database %d: %.40q is %.200s, want %.200s", n.key, n.db, field, got.show(field), want.show(field))
}

func (v value) show(field string) string {
	if content, ok := v[field]; ok {
		return strconv.Quote(content)
	}
	return "absent"
}

// awaitContents waits until an asynchronous copy has the contents.
func (s *server) awaitContents(want contents) {
	s.t.Helper()
	cluster.Until(s.t, patience, func() error { return diff(s.contents(), want) })
}
