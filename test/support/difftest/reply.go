package difftest

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"repld/test/support/respclient"
)

// reply is short for the type that most functions here compare.
type reply = respclient.Reply

// equivalent reports whether two replies to a command match, ignoring expected differences.
func equivalent(command string, a, b reply) bool {
	switch command {
	case "ttl", "expiretime":
		return near(a, b, 2)
	case "pttl", "pexpiretime":
		return near(a, b, 2000)
	case "randomkey", "hello":
		return a.Kind == b.Kind && (a.Line == "-1") == (b.Line == "-1")
	case "object":
		if isStringEncoding(text(a)) && isStringEncoding(text(b)) || isSortedSetEncoding(text(a)) && isSortedSetEncoding(text(b)) {
			// ENCODING depends on how the value was built, and on SORT.
			return true
		}
		// FREQ: the advice after this sentence differs, because repld has no policy to switch to.
		const noLFU = "ERR An LFU maxmemory policy is not selected, access frequency not tracked."
		if strings.HasPrefix(a.Line, noLFU) && strings.HasPrefix(b.Line, noLFU) {
			return a.Kind == b.Kind
		}
		return near(a, b, 100) // IDLETIME
	case "client": // LIST and INFO describe connections
		if strings.HasPrefix(text(a), "id=") && strings.HasPrefix(text(b), "id=") {
			return a.Kind == b.Kind
		}
	case "command": // each server lists its own commands
		if len(a.Items) > 50 && len(b.Items) > 50 {
			return a.Kind == b.Kind
		}
	case "sort", "sort_ro":
		// Redis may reject valid numbers after another command saw one that was out of range.
		const refused = "ERR One or more scores can't be converted into double"
		return bytes.Equal(a.Raw, b.Raw) || (a.Kind == '*' || a.Kind == ':') && b.Line == refused
	case "xinfo":
		return sameIgnoringTimes(a, b)
	case "xpending":
		return samePending(a, b)
	case "memory": // USAGE
		return near(a, b, 1<<20)
	case "wait": // the number of standbys
		return a.Kind == b.Kind && (a.Kind == ':' || bytes.Equal(a.Raw, b.Raw))
	case "role": // each has its own offset and standbys
		if len(a.Items) == 3 && len(b.Items) == 3 {
			return bytes.Equal(a.Items[0].Raw, b.Items[0].Raw) && a.Items[1].Kind == b.Items[1].Kind && a.Items[2].Kind == b.Items[2].Kind
		}
	case "keys", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff", "spop":
		return a.Kind == b.Kind && sameItems(a.Items, b.Items) && (len(a.Items) > 0 || bytes.Equal(a.Raw, b.Raw))
	case "hgetall":
		return a.Kind == b.Kind && sameItems(pairs(a.Items), pairs(b.Items)) && (len(a.Items) > 0 || bytes.Equal(a.Raw, b.Raw))
	case "srandmember", "hrandfield", "zrandmember":
		return a.Kind == b.Kind && (a.Kind != '$' && len(a.Items) == len(b.Items) || a.Kind == '$' && (a.Line == "-1") == (b.Line == "-1") || bytes.Equal(a.Raw, b.Raw))
	case "hscan", "zscan":
		if len(a.Items) == 2 && len(b.Items) == 2 {
			return bytes.Equal(a.Items[0].Raw, b.Items[0].Raw) && sameItems(pairs(a.Items[1].Items), pairs(b.Items[1].Items))
		}
	case "scan", "sscan":
		if len(a.Items) != 2 || len(b.Items) != 2 {
			return bytes.Equal(a.Raw, b.Raw)
		}
		return bytes.Equal(a.Items[0].Raw, b.Items[0].Raw) && sameItems(a.Items[1].Items, b.Items[1].Items)
	}
	return bytes.Equal(a.Raw, b.Raw)
}

// text returns the content of a string reply.
func text(r reply) string {
	_, body, _ := bytes.Cut(r.Raw, []byte("\r\n"))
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
	x, err1 := strconv.ParseInt(a.Line, 10, 64)
	y, err2 := strconv.ParseInt(b.Line, 10, 64)
	if a.Kind != ':' || b.Kind != ':' || err1 != nil || err2 != nil || x < 0 || y < 0 {
		return bytes.Equal(a.Raw, b.Raw)
	}
	return x-y <= tolerance && y-x <= tolerance
}

// pairs merges consecutive items into pairs.
func pairs(items []reply) []reply {
	var list []reply
	for i := 0; i+1 < len(items); i += 2 {
		list = append(list, reply{Raw: slices.Concat(items[i].Raw, items[i+1].Raw)})
	}
	return list
}

func sameItems(a, b []reply) bool {
	sorted := func(list []reply) []string {
		var s []string
		for _, r := range list {
			s = append(s, string(r.Raw))
		}
		slices.Sort(s)
		return s
	}
	return slices.Equal(sorted(a), sorted(b))
}

// sameExec compares two EXEC replies element by element, given the queued command names.
func sameExec(queued []string, a, b reply) bool {
	if a.Kind != '*' || b.Kind != '*' || len(a.Items) != len(b.Items) || len(a.Items) != len(queued) {
		return bytes.Equal(a.Raw, b.Raw)
	}
	for i := range a.Items {
		if !equivalent(queued[i], a.Items[i], b.Items[i]) {
			return false
		}
	}
	return true
}
