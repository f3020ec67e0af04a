//go:build integration

package server

import (
	"strings"
	"testing"

	"repld/internal/redis/acl"
)

const shopAndRoot = "user shop on >s ~cart:* %W~inbox &orders +@all -flushall\n" +
	"user root on >r ~* &* +@all -shutdown"

// R21: the active checks each call of a forwarded script by the rules of the standby's user.
func TestForwardedScriptObeysACL(t *testing.T) {
	p := newForwardingPair(t, Options{ACL: readACL(t, shopAndRoot)})
	p.direct.do("SET salary 9000")
	p.client.do("AUTH shop s")
	for _, call := range []string{"GET salary", "SET salary 0", "FLUSHALL", "PUBLISH secrets x"} {
		script := viaScript(call)
		got := p.client.pipeline("MULTI", script, "EXEC", script, "REPLD.ONCE id 1000 "+script)
		for _, reply := range got[2:] {
			if !strings.Contains(reply, "no permissions") {
				t.Errorf("%s: %s", call, reply)
			}
		}
	}
	// The next user of the link has its own rights.
	expect(t, p.client.pipeline(viaScript("INCR cart:1"), "AUTH root r", viaScript("GET salary")),
		":1", "+OK", `"9000"`)
}

func TestRightsHaveNoPassword(t *testing.T) {
	list := readACL(t, "user shop on >secret #"+strings.Repeat("ab", 32)+" ~cart:* +get")
	expect(t, []string{acl.NewLogin(list.Users["shop"], [32]byte{1}).Rights()}, "user shop ~cart:* +get")
}

// A restricted user learns no key names or arguments of others.
func TestOthersKeysAreHidden(t *testing.T) {
	for _, x := range []struct{ name, begin, end string }{
		{"broadcast", "CLIENT TRACKING ON BCAST", ""},
		{"monitor", "MONITOR", ""},
		{"slowlog", "CONFIG SET slowlog-log-slower-than 0", "SLOWLOG GET 100"},
	} {
		t.Run(x.name, func(t *testing.T) {
			b := newFake(t)
			s, path := startServer(t, Options{Backend: b, ACL: readACL(t, shopAndRoot)})
			b.onApplied(s.Applied)
			shop, other, root := dial(t, path), dial(t, path), dial(t, path)
			shop.pipeline("HELLO 3 AUTH shop s", x.begin)
			root.pipeline("AUTH root r", "SET secret 1", "SET inbox secret", "KEYS secret*",
				viaScript("GET secret"), "EVAL return(1) 1 cart:1 secret", "PUBLISH secret 1")
			other.pipeline("AUTH shop s", "SET cart:last 1")
			if x.end != "" {
				shop.send(encode(strings.Fields(x.end)...))
			}
			for shown := ""; !strings.Contains(shown, "cart:last"); {
				if shown = shop.reply(); strings.Contains(shown, "secret") {
					t.Errorf("shown %s", shown)
				}
			}
		})
	}
}
