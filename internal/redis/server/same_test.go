package server

import (
	"testing"

	"repld/internal/redis/server/difftest"
)

// seldom is what random commands hardly ever meet.
var seldom = []struct{ name, lines string }{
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
	{"scripts by name", `
			SCRIPT FLUSH
			SCRIPT LOAD return(ARGV[1])
			EVAL return(1) 0
			EVAL_RO return(KEYS[1]) 1 k
			EVAL_RO return(redis.call('set','k',1)) 0
			SCRIPT EXISTS c5bb426fae3cfbe52508dff16057f911d4eaa1df 0000000000000000000000000000000000000000
			EVALSHA c5bb426fae3cfbe52508dff16057f911d4eaa1df 0 x
			EVALSHA_RO c5bb426fae3cfbe52508dff16057f911d4eaa1df 0 x
			EVALSHA c5bb426fae3cfbe52508dff16057f911d4eaa1df 2 x
			SCRIPT KILL
			SCRIPT FLUSH ASYNC
			EVALSHA c5bb426fae3cfbe52508dff16057f911d4eaa1df 0 x`},
	{"connections", `
			CLIENT NO-EVICT on
			CLIENT NO-EVICT maybe
			CLIENT UNBLOCK 999999
			CLIENT UNBLOCK 999999 foo
			CLIENT PAUSE x
			CLIENT PAUSE 0 foo
			CLIENT UNPAUSE
			CLIENT GETREDIR
			CLIENT TRACKINGINFO
			CLIENT CACHING yes
			SLOWLOG RESET
			LATENCY HISTORY none
			MODULE LIST
			MEMORY PURGE
			ACL WHOAMI
			ACL DRYRUN default GET k
			ACL DRYRUN nobody GET k
			CLUSTER SHARDS
			CLUSTER LINKS
			CLUSTER KEYSLOT k
			CLUSTER COUNTKEYSINSLOT 1
			SET k v
			OBJECT REFCOUNT k
			OBJECT REFCOUNT none`},
}

func TestSameAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	for _, x := range seldom {
		t.Run(x.name, func(t *testing.T) { difftest.Same(t, dialer(path), redis, x.lines) })
	}
}
