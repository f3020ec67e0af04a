package difftest

import (
	"bytes"
	"strconv"
)

// id returns a stream entry ID, usually a valid one.
func (g generator) id() string {
	switch g.IntN(24) {
	case 0:
		return pick(g, "0", "0-0", "x", "", "1-x", "-", "+", "18446744073709551615-18446744073709551615", "18446744073709551615", "5-", "-1-1")
	case 1, 2, 3:
		return strconv.Itoa(g.IntN(20))
	}
	return strconv.Itoa(g.IntN(20)) + "-" + strconv.Itoa(g.IntN(8))
}

func (g generator) ids() []string {
	var list []string
	for range 1 + g.IntN(4) {
		list = append(list, g.id())
	}
	return list
}

// rangeBound returns the start or end of a range of entries.
func (g generator) rangeBound() string {
	return pick(g, "-", "+", "-", "+", "", "(") + pick(g, "", "", g.id())
}

func (g generator) trim() []string {
	return g.options([]string{"maxlen", pick(g, "5", "0", "1", "=", "-1", "x")}, []string{"minid", g.id()}, []string{"maxlen", "=", "3"}, []string{"limit", "0"}, []string{"nomkstream"})
}

// streamCommand returns a stream command. It avoids time-based IDs, and approximate trimming, which
// depends on the internal nodes of Redis.
func (g generator) streamCommand() []string {
	key, group, consumer := g.typedKey("x"), pick(g, "g", "g", "h", "none"), pick(g, "ann", "bob", "eve")
	count := []string{"count", pick(g, "0", "1", "2", "3", "-1", "x")}
	switch g.IntN(28) {
	case 0, 1, 2, 3, 4, 5, 6, 7:
		args := []string{"xadd", key}
		if g.IntN(6) == 0 {
			args = append(args, g.trim()...)
		}
		args = append(args, pick(g, g.id(), strconv.Itoa(g.IntN(20))+"-*", strconv.Itoa(g.IntN(20))+"-*"))
		for range 1 + g.IntN(3) {
			args = append(args, g.element(), g.element())
		}
		return args
	case 8:
		return join([]string{"xtrim", key}, g.trim())
	case 9:
		return join([]string{"xdel", key}, g.ids())
	case 10, 11:
		return join([]string{pick(g, "xrange", "xrevrange"), key, g.rangeBound(), g.rangeBound()}, g.options(count, []string{"foo"}))
	case 12:
		return join([]string{"xsetid", key, g.id()}, g.options([]string{"entriesadded", pick(g, "0", "5", "100", "-1", "x")}, []string{"maxdeletedid", g.id()}))
	case 13:
		return join([]string{"xread"}, g.options(count, []string{"noack"}, []string{"block", "1"}, []string{"group", "g", "bob"}), []string{"streams", key, g.typedKey("x"), pick(g, "$", ">", g.id()), g.id()})
	case 14, 15, 16, 17:
		return join([]string{"xreadgroup", "group", group, consumer}, g.options(count, []string{"noack"}, []string{"foo"}), []string{"streams", key, pick(g, ">", ">", ">", "0", "$", g.id())})
	case 18, 19:
		return join([]string{"xgroup", "create", key, group, pick(g, "0", "$", g.id())}, g.options([]string{"mkstream"}, []string{"entriesread", g.count()}, []string{"foo"}))
	case 20:
		return pick(g, []string{"xgroup", "destroy", key, group}, []string{"xgroup", "createconsumer", key, group, consumer}, []string{"xgroup", "delconsumer", key, group, consumer},
			[]string{"xgroup", "setid", key, group, g.id()}, []string{"xgroup", "setid", key, group, g.id(), "entriesread", g.count()})
	case 21, 22:
		return join([]string{"xack", key, group}, g.ids())
	case 23:
		return pick(g, []string{"xpending", key, group}, join([]string{"xpending", key, group, g.rangeBound(), g.rangeBound(), "10"}, g.options([]string{consumer})),
			[]string{"xpending", key, group, "idle", pick(g, "0", "1000000", "x"), "-", "+", "10"})
	case 24:
		return join([]string{"xclaim", key, group, consumer, pick(g, "0", "0", "1000000", "x")}, g.ids(),
			g.options([]string{"force"}, []string{"justid"}, []string{"retrycount", g.count()}, []string{"idle", "10"}, []string{"lastid", g.id()}, []string{"foo"}))
	case 25:
		return join([]string{"xautoclaim", key, group, consumer, pick(g, "0", "0", "1000000", "x"), pick(g, "0", "-", g.id())}, g.options(count, []string{"justid"}, []string{"foo"}))
	case 26:
		return pick(g, []string{"xinfo", "stream", key}, join([]string{"xinfo", "stream", key, "full"}, g.options(count)), []string{"xinfo", "groups", key}, []string{"xinfo", "consumers", key, group})
	}
	return []string{"xlen", key}
}

// sameIgnoringTimes compares XINFO replies, ignoring times and storage details.
func sameIgnoringTimes(a, b reply) bool {
	if a.Kind != b.Kind || len(a.Items) != len(b.Items) {
		return false
	}
	if len(a.Items) == 0 {
		x, _ := strconv.ParseInt(a.Line, 10, 64)
		y, _ := strconv.ParseInt(b.Line, 10, 64)
		return bytes.Equal(a.Raw, b.Raw) || a.Kind == ':' && x > 1e12 && y > 1e12
	}
	for i := range a.Items {
		if i > 0 {
			switch text(a.Items[i-1]) {
			case "idle\r\n", "radix-tree-keys\r\n", "radix-tree-nodes\r\n":
				continue
			}
		}
		if !sameIgnoringTimes(a.Items[i], b.Items[i]) {
			return false
		}
	}
	return true
}

// samePending compares XPENDING replies, ignoring idle times.
func samePending(a, b reply) bool {
	if a.Kind != b.Kind || len(a.Items) != len(b.Items) || len(a.Items) == 0 || a.Items[0].Kind != '*' {
		return bytes.Equal(a.Raw, b.Raw)
	}
	for i := range a.Items {
		for j := range a.Items[i].Items {
			if j != 2 && !bytes.Equal(a.Items[i].Items[j].Raw, b.Items[i].Items[j].Raw) {
				return false
			}
		}
	}
	return true
}
