package server_test

import (
	"testing"

	"repld/internal/redis/server"
)

// saved is what ACL SAVE of Redis 7.0 wrote for "shop on >secret ~cart:* &news +@read +@write
// +@connection -@dangerous" and others.
const saved = `user bob off resetchannels -@all
user default on nopass sanitize-payload ~* &* +@all
user ops on #2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881 ~* &* +@all -@admin -cluster|info -flushall
user shop on #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~cart:* resetchannels &news -@all +@string +@hash +@connection +@keyspace -object|help +lolwut -pfselftest +function|restore -sort -migrate -client|pause -restore -flushall -restore-asking
`

// A file saved by Redis is accepted unchanged. Its "default" line is treated as absent, so services
// on the unix socket do not have to authenticate.
func TestParseFileSavedByRedis(t *testing.T) {
	a, err := server.ParseACL(saved)
	if err != nil {
		t.Fatal(err)
	}
	if len(a.Names) != 3 || a.Users["default"] != nil || a.Users["bob"].On {
		t.Errorf("users %v", a.Names)
	}
	for _, x := range []struct {
		user, cmd string
		may       bool
	}{{"shop", "set", true}, {"shop", "function|restore", true}, {"shop", "flushall", false}, {"shop", "sadd", false}, {"ops", "get", true}, {"ops", "config|set", false}} {
		if a.Users[x.user].Commands[x.cmd] != x.may {
			t.Errorf("%s %s: %t", x.user, x.cmd, !x.may)
		}
	}
	if u := a.Users["shop"]; !u.MayAccessKey([]byte("cart:1"), true, true) || u.MayAccessKey([]byte("x"), true, false) || !u.MayAccessChannel([]byte("news"), false) {
		t.Error("keys and channels of shop")
	}
}

// Only the unrestricted default user may have nopass.
func TestNopass(t *testing.T) {
	for _, line := range []string{"user default on nopass ~* &* +get", "user default on nopass ~* &* +@all -flushall", "user default on nopass ~a &* +@all", "user a on nopass ~* &* +@all", "user a on >x resetpass", "user a on >x nopass +@all"} {
		if _, err := server.ParseACL(line); err == nil {
			t.Errorf("%q was taken", line)
		}
	}
	if a, err := server.ParseACL("user default on nopass >x ~* &* +@all"); err != nil || a.Users["default"] == nil {
		t.Errorf("a default with a password: %v, %v", a, err)
	}
}

func TestRulesOfNewerServers(t *testing.T) {
	for rules, valid := range map[string]bool{
		"alldbs +msetex -commandlog|reset +@array +json.get +vadd +select|1": true,
		"db=1,2": false, "resetdbs": false, "-select|1": false, "-flushal": false, "<y": false,
	} {
		if _, err := server.ParseACL("user a on >x " + rules); (err == nil) != valid {
			t.Errorf("%s: got %v", rules, err)
		}
	}
}
