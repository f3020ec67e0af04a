package hash

import (
	"strings"
	"testing"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/commands/list"
	"repld/test/support/commandtest"
)

// TestFieldExpiry checks the field expiry commands against the Redis documentation, including
// invalid input. Each row is a command and its reply, or a duration that advances the clock.
func TestFieldExpiry(t *testing.T) {
	for name, rows := range map[string]string{
		"hexpire": `
HEXPIRE no-key 20 NX FIELDS 2 field1 field2             => *2 :-2 :-2
HSET mykey field1 hello field2 world                    => :2
HEXPIRE mykey 10 FIELDS 3 field1 field2 field3          => *3 :1 :1 :-2
HTTL mykey FIELDS 3 field1 field2 field3                => *3 :10 :10 :-2
HEXPIRE mykey 5 GT FIELDS 1 field1                      => *1 :0
HEXPIRE mykey 5 LT FIELDS 1 field1                      => *1 :1
HPEXPIRE mykey 7000 nx fields 2 field1 field2           => *2 :0 :0
9s
HGETALL mykey                                           => *2 $6 field2 $5 world
HPTTL mykey FIELDS 2 field1 field2                      => *2 :-2 :1000
HSCAN mykey 0                                           => *2 $1 0 *2 $6 field2 $5 world
HSCAN mykey 0 NOVALUES COUNT 5                          => *2 $1 0 *1 $6 field2
HLEN mykey                                              => :2
1s
HGETALL mykey                                           => *0
HVALS mykey                                             => *0
HRANDFIELD mykey                                        => $-1
HRANDFIELD mykey 5                                      => *0
HSCAN mykey 0                                           => *2 $1 0 *0`,
		"conditions": `
HSET h a 1 b 2                                          => :2
HEXPIRE h 100 XX FIELDS 2 a b                           => *2 :0 :0
HEXPIRE h 100 GT FIELDS 1 a                             => *1 :0
HEXPIRE h 100 LT FIELDS 1 a                             => *1 :1
HEXPIRE h 200 XX FIELDS 2 a b                           => *2 :1 :0
HEXPIRE h 200 GT FIELDS 1 a                             => *1 :0
HEXPIREAT h 1 NX FIELDS 2 a b                           => *2 :0 :2
HGETALL h                                               => *2 $1 a $1 1`,
		"past": `
HSET h a 1 b 2 c 3 d 4                                  => :4
HEXPIRE h 0 FIELDS 1 a                                  => *1 :2
HPEXPIRE h 0 FIELDS 1 b                                 => *1 :2
HEXPIREAT h 0 FIELDS 1 c                                => *1 :2
HPEXPIREAT h 1715704971000 FIELDS 2 a d                 => *2 :-2 :2
EXISTS h                                                => :0`,
		"times": `
HSET h a 1 b 2                                          => :2
HPEXPIREAT h 1800000001500 FIELDS 1 a                   => *1 :1
HTTL h FIELDS 3 a b c                                   => *3 :2 :-1 :-2
HPTTL h FIELDS 1 a                                      => *1 :1500
HEXPIRETIME h FIELDS 1 a                                => *1 :1800000002
HPEXPIRETIME h FIELDS 2 a b                             => *2 :1800000001500 :-1
HTTL none FIELDS 1 a                                    => *1 :-2
HPERSIST h FIELDS 3 a b c                               => *3 :1 :-1 :-2
HTTL h FIELDS 1 a                                       => *1 :-1
HPERSIST none FIELDS 1 a                                => *1 :-2`,
		"writing": `
HSET h a 1 b 2 c 3 d 4                                  => :4
HEXPIRE h 10 FIELDS 4 a b c d                           => *4 :1 :1 :1 :1
HSET h a 5                                              => :0
HINCRBY h b 1                                           => :3
HINCRBYFLOAT h c 0.5                                    => $3 3.5
HTTL h FIELDS 4 a b c d                                 => *4 :-1 :10 :10 :10
10s
HDEL h d                                                => :0
HINCRBY h b 1                                           => :1
HSETNX h c x                                            => :1
HTTL h FIELDS 2 b c                                     => *2 :-1 :-1`,
		"hgetdel": `
HSET mykey field1 Hello field2 World field3 !           => :3
HGETDEL mykey FIELDS 2 field3 field4                    => *2 $1 ! $-1
HGETDEL mykey FIELDS 2 field1 field2                    => *2 $5 Hello $5 World
KEYS *                                                  => *0`,
		"hgetex": `
HSET mykey field1 Hello field2 World                    => :2
HGETEX mykey EX 120 FIELDS 1 field1                     => *1 $5 Hello
HGETEX mykey PXAT 1800000100000 FIELDS 2 field2 none    => *2 $5 World $-1
HTTL mykey FIELDS 2 field1 field2                       => *2 :120 :100
HGETEX mykey FIELDS 1 field1                            => *1 $5 Hello
HGETEX mykey PERSIST FIELDS 1 field1                    => *1 $5 Hello
HTTL mykey FIELDS 2 field1 field2                       => *2 :-1 :100
HGETEX mykey EXAT 1 FIELDS 2 field1 field2              => *2 $5 Hello $5 World
EXISTS mykey                                            => :0`,
		"hsetex": `
HSETEX mykey EXAT 1800000060 FIELDS 2 field1 Hello field2 World => :1
HTTL mykey FIELDS 2 field1 field2                       => *2 :60 :60
HSETEX mykey FNX EX 60 FIELDS 2 field1 Hello field3 x   => :0
HSETEX mykey FXX EX 60 KEEPTTL FIELDS 1 field1 hello    => -ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified
HSETEX mykey FXX KEEPTTL FIELDS 2 field1 hello field2 world => :1
HTTL mykey FIELDS 2 field1 field2                       => *2 :60 :60
HSETEX mykey FXX FIELDS 2 field1 hello field3 world     => :0
HSETEX mykey PX 500 FNX FIELDS 1 field3 x               => :1
HSETEX mykey FIELDS 1 field1 hello                      => :1
HPTTL mykey FIELDS 3 field1 field2 field3               => *3 :-1 :60000 :500
HSETEX mykey PXAT 5 FIELDS 3 field1 a field2 b field3 c => :1
EXISTS mykey                                            => :0`,
		"refused": `
RPUSH list x                                            => :1
HEXPIRE list 1 FIELDS 1 a                               => -WRONGTYPE Operation against a key holding the wrong kind of value
HSETEX list FIELDS 1 a b                                => -WRONGTYPE Operation against a key holding the wrong kind of value
HEXPIRE h 1 FIELDS 1                                    => -ERR wrong number of arguments for 'hexpire' command
HEXPIRE h x FIELDS 1 a                                  => -ERR value is not an integer or out of range
HEXPIRE h -1 FIELDS 1 a                                 => -ERR invalid expire time, must be >= 0
HPEXPIREAT h 70368744177663 FIELDS 1 a                  => *1 :-2
HPEXPIREAT h 70368744177664 FIELDS 1 a                  => -ERR invalid expire time in 'hpexpireat' command
HEXPIRE h 68568744178 FIELDS 1 a                        => -ERR invalid expire time in 'hexpire' command
HEXPIRE h 1 NX XX FIELDS 1 a                            => -ERR Multiple condition flags specified
HEXPIRE h 1 FIELDS 0 a                                  => -ERR Parameter 'numFields' should be greater than 0
HEXPIRE h 1 FIELDS 2 a                                  => -ERR wrong number of arguments
HTTL h FIELDS x a                                       => -ERR Number of fields must be a positive integer
HGETEX h EX 1 FIELDS                                    => -ERR wrong number of arguments for 'hgetex' command
HGETEX h EX 1 PX 1 FIELDS 1 a                           => -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
HSETEX h FNX FXX FIELDS 1 a b                           => -ERR Only one of FXX or FNX arguments can be specified
HSETEX h GT FIELDS 1 a b                                => -ERR unknown argument: GT
HSETEX h FNX KEEPTTL EX 1                               => -ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified
HSETEX h FNX EX 1 KEEP                                  => -ERR unknown argument: KEEP
HSETEX h FIELDS 2 a b c                                 => -ERR wrong number of arguments
HSETEX h FIELDS 0 a b                                   => -ERR invalid number of fields`,
		"others": `
RPUSH l 2 1                                             => :2
HSET h1 n x                                             => :1
HSET h2 n y                                             => :1
HEXPIRE h1 10 FIELDS 1 n                                => *1 :1
EXPIRE h1 100                                           => :1
SORT l GET h*->n                                        => *2 $1 x $1 y
COPY h1 copy                                            => :1
RENAME h1 new                                           => +OK
OBJECT ENCODING new                                     => $10 listpackex
HTTL copy FIELDS 1 n                                    => *1 :10
HTTL new FIELDS 1 n                                     => *1 :10
10s
SORT l BY h*->n GET new->n GET # ALPHA                  => *4 $-1 $1 1 $-1 $1 2
HSET new m 1                                            => :1
TTL new                                                 => :90`,
	} {
		t.Run(name, func(t *testing.T) {
			d := commandtest.New(t, Commands(), commands.SortCommands(), list.Commands())
			for _, row := range strings.Split(strings.TrimSpace(rows), "\n") {
				line, want, ok := strings.Cut(row, "=>")
				if !ok {
					passed, err := time.ParseDuration(row)
					if err != nil {
						t.Fatal(err)
					}
					d.Advance(passed)
					continue
				}
				got := strings.ReplaceAll(d.Do(strings.Fields(line)...), "`", "'")
				if got != strings.TrimSpace(want) {
					t.Errorf("%s: got %s, want %s", strings.TrimSpace(line), got, strings.TrimSpace(want))
				}
			}
		})
	}
}
