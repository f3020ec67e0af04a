package server

// newerExamples holds command lines and replies for features added after Redis 7.0, grouped by
// version.
var newerExamples = []struct{ name, rows string }{
	{"7.4/ranks with scores", `
ZADD z 1.5 a 2 b inf c                   => :3
ZRANK z a WITHSCORE                      => [:0 "1.5"]
ZREVRANK z a withscore                   => [:2 "1.5"]
ZRANK z c WITHSCORE                      => [:2 "inf"]
ZRANK z none WITHSCORE                   => nil
ZRANK none a WITHSCORE                   => nil
ZRANK none a WITHSCORES                  => -ERR syntax error
ZRANK z a WITHSCORE x                    => -ERR wrong number of arguments for 'zrank' command
SET text x                               => +OK
ZRANK text a WITHSCORE                   => -WRONGTYPE Operation against a key holding the wrong kind of value`},
	{"7.4/last entry", `
XREAD STREAMS s +                        => nil
XADD s 1-0 a 1                           => "1-0"
XADD s 2-0 a 2                           => "2-0"
XADD t 0-1 b 1                           => "0-1"
XREAD COUNT 5 STREAMS s +                => [["s" [["2-0" ["a" "2"]]]]]
XREAD BLOCK 0 STREAMS s none t + + +     => [["s" [["2-0" ["a" "2"]]]] ["t" [["0-1" ["b" "1"]]]]]
XREAD STREAMS s t 0 +                    => [["s" [["1-0" ["a" "1"]] ["2-0" ["a" "2"]]]] ["t" [["0-1" ["b" "1"]]]]]
XDEL s 2-0                               => :1
XREAD STREAMS s +                        => [["s" [["1-0" ["a" "1"]]]]]
XDEL s 1-0                               => :1
XREAD BLOCK 1 STREAMS s +                => nil
XGROUP CREATE s g 0                      => +OK
XREADGROUP GROUP g c STREAMS s +         => -ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set.`},
	{"7.4/connections", `
CLIENT KILL MAXAGE 100000 SKIPME no      => :0
CLIENT KILL MAXAGE 0                     => -ERR maxage should be greater than 0
CLIENT KILL MAXAGE x                     => -ERR maxage is not an integer or out of range
CLIENT SETINFO lib-name me               => +OK
CLIENT SETINFO lib-foo me                => -ERR Unrecognized option 'lib-foo'
CLIENT NO-TOUCH on                       => +OK
CLIENT NO-TOUCH maybe                    => -ERR syntax error`},
	{"7.4/times of fields", `
HSET h a 1 b 2 c 3                       => :3
HEXPIREAT h 4000000000 FIELDS 2 a none   => [:1 :-2]
HPEXPIREAT h 4000000000500 GT FIELDS 2 a b => [:1 :0]
HEXPIRETIME h FIELDS 3 a b none          => [:4000000001 :-1 :-2]
HPEXPIRETIME h FIELDS 1 a                => [:4000000000500]
HEXPIRE h 1000 NX FIELDS 2 a b           => [:0 :1]
HPEXPIRE h 1000000 XX FIELDS 2 b c       => [:1 :0]
HPERSIST h FIELDS 4 a b c none           => [:1 :1 :-1 :-2]
HTTL h FIELDS 2 a none                   => [:-1 :-2]
HPTTL none FIELDS 1 a                    => [:-2]
HEXPIRE h 0 FIELDS 2 a b                 => [:2 :2]
HSCAN h 0 NOVALUES                       => ["0" ["c"]]
HEXPIRE h -1 FIELDS 1 c                  => -ERR invalid expire time, must be >= 0
HPEXPIREAT h 1 FIELDS 1 c                => [:2]
EXISTS h                                 => :0`},
	{"8.0/fields with their times", `
HSETEX h EXAT 4000000000 FIELDS 2 a 1 b 2 => :1
HSETEX h FNX FIELDS 2 a 1 c 3            => :0
HSETEX h FXX KEEPTTL FIELDS 1 a 5        => :1
HGETEX h PERSIST FIELDS 2 b none         => ["2" nil]
HEXPIRETIME h FIELDS 2 a b               => [:4000000000 :-1]
HGETEX h EXAT 1 FIELDS 1 a               => ["5"]
HGETDEL h FIELDS 2 a b                   => [nil "2"]
EXISTS h                                 => :0`},
}
