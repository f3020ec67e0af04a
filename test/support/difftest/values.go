package difftest

import (
	"fmt"
	"strconv"
)

// bitCommand returns a bitmap command with small offsets, so that replies stay short.
func (g generator) bitCommand() []string {
	bit := func() string {
		return pick(g, strconv.Itoa(g.IntN(300)), strconv.Itoa(g.IntN(40)), "-1", "x", "4294967296")
	}
	offset := func() string { return pick(g, "", "", "", "#") + strconv.Itoa(g.IntN(40)) }
	key := pick(g, g.key(), g.typedKey("b"), g.typedKey("b"), g.typedKey("b"))
	ends := join([]string{g.index()}, g.options([]string{pick(g, g.index(), "-1")}, []string{pick(g, "bit", "byte", "BIT", "foo")}))
	switch g.IntN(12) {
	case 0, 1, 2:
		return []string{"setbit", key, bit(), pick(g, "0", "1", "1", "1", "2", "x")}
	case 3:
		return []string{"getbit", key, bit()}
	case 4:
		return join([]string{"bitcount", key}, g.options(ends))
	case 5, 6:
		return join([]string{"bitpos", key, pick(g, "0", "1", "2")}, g.options(ends))
	case 7, 8:
		return join([]string{"bitop", pick(g, "and", "or", "xor", "not", "foo"), g.typedKey("b"), g.typedKey("b")}, g.options([]string{g.typedKey("b")}))
	}
	args := []string{pick(g, "bitfield", "bitfield", "bitfield", "bitfield_ro"), key}
	for range 1 + g.IntN(4) {
		kind := pick(g, "i", "u") + pick(g, "1", "2", "5", "8", "16", "63", "64", "65")
		args = append(args, pick(g, []string{"get", kind, offset()}, []string{"set", kind, offset(), g.operand()}, []string{"incrby", kind, offset(), g.operand()},
			[]string{"incrby", kind, offset(), g.operand()}, []string{"overflow", pick(g, "wrap", "sat", "fail", "SAT", "foo")})...)
	}
	return args
}

func (g generator) hyperLogLogCommand() []string {
	keys := []string{g.typedKey("p")}
	for g.IntN(2) == 0 {
		keys = append(keys, g.typedKey("p"))
	}
	switch g.IntN(4) {
	case 0:
		return join([]string{"pfcount"}, keys)
	case 1:
		return join([]string{"pfmerge"}, keys)
	}
	args := []string{"pfadd", keys[0]}
	for range g.IntN(g.maxElements()*3 + 1) {
		args = append(args, strconv.Itoa(g.IntN(100_000)))
	}
	return args
}

func (g generator) geoCommand() []string {
	key, member := g.typedKey("g"), func() string { return "m" + strconv.Itoa(g.IntN(12)) }
	point := func() []string {
		if g.IntN(15) == 0 {
			return pick(g, []string{"181", "0"}, []string{"x", "1"}, []string{"0", "86"}, []string{"1"})
		}
		return []string{fmt.Sprintf("%.6f", 13+g.Float64()*pick(g, 0.1, 5, 300)-1), fmt.Sprintf("%.6f", 38+g.Float64()*pick(g, 0.1, 5, 40))}
	}
	unit := func() string { return pick(g, "m", "km", "KM", "ft", "mi", "km", "foo") }
	length := func() string { return pick(g, "1", "100", "1000", "20000", "0", "-1", "x", "3.5") }
	options := [][]string{{"withdist"}, {"withhash"}, {"withcoord"}, {"count", g.count()}, {"count", g.count(), "any"}, {"foo"}}
	order := pick(g, []string{"asc"}, []string{"desc"}, nil)
	switch g.IntN(14) {
	case 0, 1, 2, 3, 4:
		args := join([]string{"geoadd", key}, g.options([]string{"nx"}, []string{"xx"}, []string{"ch"}))
		for range 1 + g.IntN(3) {
			args = join(args, point(), []string{member()})
		}
		return args
	case 5:
		return join([]string{"geodist", key, member(), member()}, g.options([]string{unit()}))
	case 6:
		return []string{pick(g, "geopos", "geohash"), key, member(), member()}
	case 7:
		return join([]string{pick(g, "georadius", "georadius_ro"), key}, point(), []string{length(), unit()}, g.options(options...), order)
	case 8:
		return join([]string{pick(g, "georadiusbymember", "georadiusbymember_ro"), key, member(), length(), unit()}, g.options(append(options, []string{"store", g.typedKey("g")}, []string{"storedist", g.typedKey("z")})...), order)
	case 9:
		return join([]string{"geosearchstore", g.typedKey("g"), key, "frommember", member(), "byradius", length(), unit()}, g.options([]string{"storedist"}, []string{"count", g.count()}), order)
	}
	args := []string{"geosearch", key}
	args = join(args, pick(g, join([]string{"fromlonlat"}, point()), []string{"frommember", member()}))
	args = join(args, pick(g, []string{"byradius", length(), unit()}, []string{"bybox", length(), length(), unit()}))
	return join(args, g.options(options...), order)
}

func (g generator) sortCommand() []string {
	key := pick(g, "l0", "l1", "w0", "s0", "s1", "n0", "n1")
	switch g.IntN(6) {
	case 0:
		// SORT changes the encoding of this key in Redis.
		return []string{"zadd", "w0", g.score(), g.integer()}
	case 1, 2:
		return []string{pick(g, "rpush", "sadd"), "n" + strconv.Itoa(g.IntN(2)), g.integer(), strconv.Itoa(g.IntN(6)), g.float()}
	}
	args := join([]string{pick(g, "sort", "sort", "sort_ro"), key}, g.options(pick(g, []string{"alpha"}, []string{"by", "k*"}), []string{"desc"}, []string{"limit", g.index(), g.index()},
		[]string{"get", pick(g, "#", "k*", "h*->a0", "nostar")}, []string{"store", g.typedKey("l")}, []string{"foo"}))
	if key[0] == 's' && args[0] != "sort" {
		return args[:2]
	}
	return args
}

// operand avoids values near the 64-bit limits, where Redis itself overflows: BITFIELD SET i63
// saturates the lowest number to the highest.
func (g generator) operand() string {
	return pick(g, strconv.Itoa(g.IntN(41)-20), strconv.Itoa(g.IntN(100_000)-50_000), "4611686018427387", "-4611686018427387", "x")
}
