package difftest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// reply holds a reply in raw and parsed form.
type reply struct {
	raw   []byte
	kind  byte
	line  string // after the kind, without line end
	items []reply
}

// readReply reads one reply. It does not validate lengths, because both servers are local and
// trusted.
func readReply(r *bufio.Reader) (reply, error) {
	line, err := r.ReadBytes('\n')
	if err != nil {
		return reply{}, err
	}
	rep := reply{raw: line, kind: line[0], line: strings.TrimRight(string(line[1:]), "\r\n")}
	n, _ := strconv.Atoi(rep.line)
	switch rep.kind {
	case '$', '=':
		if n < 0 {
			return rep, nil
		}
		body := make([]byte, n+2)
		if _, err := io.ReadFull(r, body); err != nil {
			return reply{}, err
		}
		rep.raw = append(rep.raw, body...)
	case '%':
		n *= 2
		fallthrough
	case '*', '~', '>':
		for range n {
			item, err := readReply(r)
			if err != nil {
				return reply{}, err
			}
			rep.items = append(rep.items, item)
			rep.raw = append(rep.raw, item.raw...)
		}
	case '+', '-', ':', '_', '#', ',', '(':
	default:
		return reply{}, fmt.Errorf("reply of unknown kind: %q", line)
	}
	return rep, nil
}

// equivalent reports whether two replies to a command match, ignoring expected differences.
func equivalent(command string, a, b reply) bool {
	switch command {
	case "ttl", "expiretime":
		return near(a, b, 2)
	case "pttl", "pexpiretime":
		return near(a, b, 2000)
	case "randomkey", "hello":
		return a.kind == b.kind && (a.line == "-1") == (b.line == "-1")
	case "object":
		if isStringEncoding(text(a)) && isStringEncoding(text(b)) || isSortedSetEncoding(text(a)) && isSortedSetEncoding(text(b)) {
			// ENCODING depends on how the value was built, and on SORT.
			return true
		}
		// FREQ: the advice after this sentence differs, because repld has no policy to switch to.
		const noLFU = "ERR An LFU maxmemory policy is not selected, access frequency not tracked."
		if strings.HasPrefix(a.line, noLFU) && strings.HasPrefix(b.line, noLFU) {
			return a.kind == b.kind
		}
		return near(a, b, 100) // IDLETIME
	case "client": // LIST and INFO describe connections
		if strings.HasPrefix(text(a), "id=") && strings.HasPrefix(text(b), "id=") {
			return a.kind == b.kind
		}
	case "command": // each server lists its own commands
		if len(a.items) > 50 && len(b.items) > 50 {
			return a.kind == b.kind
		}
	case "sort", "sort_ro":
		// Redis may reject valid numbers after another command saw one that was out of range.
		const refused = "ERR One or more scores can't be converted into double"
		return bytes.Equal(a.raw, b.raw) || (a.kind == '*' || a.kind == ':') && b.line == refused
	case "xinfo":
		return sameIgnoringTimes(a, b)
	case "xpending":
		return samePending(a, b)
	case "memory": // USAGE
		return near(a, b, 1<<20)
	case "wait": // the number of standbys
		return a.kind == b.kind && (a.kind == ':' || bytes.Equal(a.raw, b.raw))
	case "role": // each has its own offset and standbys
		if len(a.items) == 3 && len(b.items) == 3 {
			return bytes.Equal(a.items[0].raw, b.items[0].raw) && a.items[1].kind == b.items[1].kind && a.items[2].kind == b.items[2].kind
		}
	case "keys", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff", "spop":
		return a.kind == b.kind && sameItems(a.items, b.items) && (len(a.items) > 0 || bytes.Equal(a.raw, b.raw))
	case "hgetall":
		return a.kind == b.kind && sameItems(pairs(a.items), pairs(b.items)) && (len(a.items) > 0 || bytes.Equal(a.raw, b.raw))
	case "srandmember", "hrandfield", "zrandmember":
		return a.kind == b.kind && (a.kind != '$' && len(a.items) == len(b.items) || a.kind == '$' && (a.line == "-1") == (b.line == "-1") || bytes.Equal(a.raw, b.raw))
	case "hscan", "zscan":
		if len(a.items) == 2 && len(b.items) == 2 {
			return bytes.Equal(a.items[0].raw, b.items[0].raw) && sameItems(pairs(a.items[1].items), pairs(b.items[1].items))
		}
	case "scan", "sscan":
		if len(a.items) != 2 || len(b.items) != 2 {
			return bytes.Equal(a.raw, b.raw)
		}
		return bytes.Equal(a.items[0].raw, b.items[0].raw) && sameItems(a.items[1].items, b.items[1].items)
	}
	return bytes.Equal(a.raw, b.raw)
}

// text returns the content of a string reply.
func text(r reply) string {
	_, body, _ := bytes.Cut(r.raw, []byte("\r\n"))
	return strings.TrimPrefix(string(body), "txt:")
}

func isStringEncoding(encoding string) bool {
	encoding = strings.TrimSpace(encoding)
	return encoding == "int" || encoding == "embstr" || encoding == "raw"
}

func isSortedSetEncoding(encoding string) bool {
	encoding = strings.TrimSpace(encoding)
	return encoding == "listpack" || encoding == "skiplist"
}

// near reports whether two integer replies are within the tolerance. Negative values have special
// meanings and must match exactly.
func near(a, b reply, tolerance int64) bool {
	x, err1 := strconv.ParseInt(a.line, 10, 64)
	y, err2 := strconv.ParseInt(b.line, 10, 64)
	if a.kind != ':' || b.kind != ':' || err1 != nil || err2 != nil || x < 0 || y < 0 {
		return bytes.Equal(a.raw, b.raw)
	}
	return x-y <= tolerance && y-x <= tolerance
}

// pairs merges consecutive items into pairs.
func pairs(items []reply) []reply {
	var list []reply
	for i := 0; i+1 < len(items); i += 2 {
		list = append(list, reply{raw: slices.Concat(items[i].raw, items[i+1].raw)})
	}
	return list
}

func sameItems(a, b []reply) bool {
	sorted := func(list []reply) []string {
		var s []string
		for _, r := range list {
			s = append(s, string(r.raw))
		}
		slices.Sort(s)
		return s
	}
	return slices.Equal(sorted(a), sorted(b))
}

// sameExec compares two EXEC replies element by element, given the queued command names.
func sameExec(queued []string, a, b reply) bool {
	if a.kind != '*' || b.kind != '*' || len(a.items) != len(b.items) || len(a.items) != len(queued) {
		return bytes.Equal(a.raw, b.raw)
	}
	for i := range a.items {
		if !equivalent(queued[i], a.items[i], b.items[i]) {
			return false
		}
	}
	return true
}
