package server

import (
	"net"
	"testing"

	"repld/internal/redis/server/difftest"
)

// TestSameAsRedis compares what random commands hardly ever meet.
func TestSameAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	subject := func() (net.Conn, error) { return net.Dial("unix", path) }
	for _, x := range []struct{ name, lines string }{
		{"ranges of names among several scores", `
			ZADD z 1 c 2 a 3 d 4 b 5 e
			ZRANGEBYLEX z [b [d
			ZREVRANGEBYLEX z [d [b
			ZLEXCOUNT z [b [d
			ZRANGEBYLEX z [a [c
			ZREVRANGEBYLEX z [c [a
			ZREVRANGEBYLEX z [c -
			ZRANGEBYLEX z (c +
			ZRANGEBYLEX z [x +
			ZRANGEBYLEX z - (a
			ZRANGE z [b [d BYLEX LIMIT 1 2
			ZREMRANGEBYLEX z [b [d
			ZRANGE z 0 -1`},
		{"LCS", `
			MSET a ohmytext b mynewtext n 12345
			LCS a b
			LCS a b LEN
			LCS a b IDX
			LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN
			LCS b a IDX MINMATCHLEN -1
			LCS a n
			LCS a none IDX
			LCS a b LEN IDX
			LCS a b MINMATCHLEN
			LCS a b MINMATCHLEN x
			RPUSH l a
			LCS a l
			LCS a`},
		{"what GEOSEARCH takes once", `
			GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
			GEOSEARCH g FROMLONLAT 15 37 FROMMEMBER Palermo BYRADIUS 200 km ASC
			GEOSEARCH g FROMMEMBER Palermo FROMLONLAT 15 37 BYRADIUS 200 km ASC
			GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km BYBOX 400 400 km ASC
			GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 400 km BYRADIUS 200 km ASC
			GEOSEARCH g FROMMEMBER Catania FROMMEMBER Palermo BYRADIUS 1 km BYRADIUS 200 km ASC
			GEOSEARCH g BYRADIUS 200 km ASC
			GEOSEARCH g FROMLONLAT 15 37 ASC`},
		{"keys of SORT", `
			COMMAND GETKEYS SORT abc STORE def
			COMMAND GETKEYS SORT abc STORE x STORE def
			COMMAND GETKEYS SORT abc BY store GET store LIMIT 0 STORE STORE def
			COMMAND GETKEYS SORT abc STORE
			COMMAND GETKEYS SORT abc
			COMMAND GETKEYSANDFLAGS SORT a STORE b
			COMMAND GETKEYSANDFLAGS SET k v GET
			COMMAND GETKEYSANDFLAGS SET k v
			COMMAND GETKEYSANDFLAGS MSET k v j v
			COMMAND GETKEYSANDFLAGS BITFIELD k GET u1 0
			COMMAND GETKEYSANDFLAGS BITFIELD k SET u1 0 1
			COMMAND GETKEYSANDFLAGS LMOVE a b LEFT RIGHT
			COMMAND GETKEYSANDFLAGS PING x`},
		{"what is counted", `
			CONFIG RESETSTAT
			LATENCY HISTOGRAM set nosuch
			LATENCY RESET`},
	} {
		t.Run(x.name, func(t *testing.T) { difftest.Same(t, subject, redis, x.lines) })
	}
}
