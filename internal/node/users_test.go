package node

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

func hashOf(password string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(password))) }

// A change through any node is in force on all nodes when it returns, also on a lagged standby. It
// survives flushes, restarts and promotions.
func TestUsersApplyEverywhere(t *testing.T) { bubble.Test(t, testUsersApplyEverywhere) }
func testUsersApplyEverywhere(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) { withUsers(name, o); laggedC(name, o) })
	operator := c.nodes["b"].connect()
	operator.expect("ACL SETUSER shop on >old ~cart:* +@read +@write", "+OK")
	var sessions []*userClient
	for _, m := range c.nodes {
		s := m.login("shop", "old")
		s.expect("SET cart:1 x", "+OK")
		s.expect("SET other x", "-NOPERM")
		sessions = append(sessions, s)
		m.connect().expect("ACL GETUSER shop", "flags on passwords "+hashOf("old")+" commands -@all +@read +@write keys ~cart:*")
		m.connect().expect("ACL DRYRUN shop GET other", "This user has no permissions")
		m.connect().expect("ACL USERS", "default root shop")
	}
	operator.expect("ACL SETUSER shop >new +@read", "+OK")
	for _, s := range sessions {
		s.expect("GET cart:1", "x") // neither rule takes anything from it
	}
	renewed := c.nodes["c"].login("shop", "new")
	operator.expect("ACL SETUSER shop <old", "+OK")
	for _, s := range sessions {
		s.expectClosed()
	}
	renewed.expect("GET cart:1", "x")
	operator.expect("ACL SETUSER shop -get", "+OK")
	renewed.expectClosed()
	for _, flush := range []string{"FLUSHALL", "SCRIPT FLUSH", "FUNCTION FLUSH", "SWAPDB 0 1"} {
		operator.expect(flush, "+OK")
	}

	for _, name := range c.names {
		c.stop(name)
	}
	c.start()
	c.promote("b")
	for _, m := range c.nodes {
		m.login("shop", "new").expect("GET cart:1", "-NOPERM")
		m.connect().expect("AUTH shop old", "-WRONGPASS")
	}
	c.nodes["c"].connect().expect("ACL DELUSER shop nobody shop", ":1")
	for _, m := range c.nodes {
		m.connect().expect("AUTH shop new", "-WRONGPASS")
	}
}

func TestUserChangesRefused(t *testing.T) { bubble.Test(t, testUserChangesRefused) }
func testUserChangesRefused(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) {
		withUsers(name, o)
		o.Client.ReplicatedUsers = name != "c"
		if name == "a" {
			o.Client.ACL, _ = server.ParseACL("user root on >r\nuser local on >l")
		}
	})
	b := c.nodes["b"].connect()
	b.expect("ACL SETUSER shop on >s "+allRights, "+OK")
	for _, x := range [][2]string{
		{"ACL SETUSER root off", "-ERR user root is defined in client.acl_file"},
		{"ACL DELUSER shop root", "-ERR user root is defined in client.acl_file"},
		{"ACL SETUSER local off", "-ERR user local is defined in client.acl_file of node a"},
		{"ACL SETUSER default off", "-ERR the 'default' user cannot be changed"},
		{"ACL DELUSER default", "-ERR The 'default' user cannot be removed"},
		{"ACL SETUSER shop nopass", "-ERR an enabled user cannot have nopass"},
		{"ACL SETUSER shop off <wrong", "-ERR Error in ACL SETUSER modifier '!***': The password you are trying"},
		{"ACL SETUSER shop off +nosuch", "-ERR Error in ACL SETUSER modifier '+nosuch': Unknown command"},
		{`EVAL "return redis.call('acl', 'deluser', 'shop')" 0`, "-ERR This Redis command is not allowed from script"},
		{"MULTI", "+OK"}, {"ACL DELUSER shop", "-ERR Command not allowed inside a transaction"}, {"EXEC", "-EXECABORT"},
		{"AUTH shop s", "+OK"},
	} {
		b.expect(x[0], x[1])
	}
	off := c.nodes["c"].connect()
	off.expect("ACL DELUSER shop", "-ERR clients cannot change ACL users: set client.replicated_users")
	off.expect("AUTH shop s", "-WRONGPASS")

	r, err := c.nodes["b"].changeUser(admin.UserChange{Name: "local", Delete: true, UseFile: true, EvenIfHidden: true})
	requireNoError(t, err)
	want := []admin.NodeUsers{{Node: "a", InFile: []string{"local"}}, {Node: "b"}, {Node: "c", Off: true}}
	if !reflect.DeepEqual(r.Nodes, want) {
		t.Errorf("reports %+v, want %+v", r.Nodes, want)
	}

	b.expect("ACL DELUSER shop", ":1") // a user who deletes itself gets the reply
	b.expectClosed()
}

// A user moves from the file to the group without losing a connection, and can then be revoked.
func TestAdoptFileUser(t *testing.T) { bubble.Test(t, testAdoptFileUser) }
func testAdoptFileUser(t *testing.T) {
	c := startThreeNodes(t, withUsers)
	root := c.nodes["b"].login("root", "r")
	_, err := c.nodes["c"].changeUser(admin.UserChange{Name: "root", FromFile: true, EvenIfHidden: true})
	requireNoError(t, err)
	var without *acl.List
	without, err = server.ParseACL("user other off")
	requireNoError(t, err)
	for name, m := range c.nodes {
		if n, err := m.SetACL(without); n != 0 || err != nil {
			t.Errorf("the reload of %s closed %d connections", name, n)
		}
	}
	root.expect("SET k v", "+OK")
	_, err = c.nodes["c"].changeUser(admin.UserChange{Name: "root", FromFile: true, EvenIfHidden: true})
	requireNoError(t, err) // it is safe to repeat
	c.nodes["a"].connect().expect("ACL DELUSER root", ":1")
	root.expectClosed()
}

// A revocation ends the user's subscriptions and blocked commands on all nodes, also if they have
// been idle for so long that no node has a lease. Other subscribers get their messages then.
func TestRevokeWaitingClients(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRevokeWaitingClients)
}
func testRevokeWaitingClients(t *testing.T) {
	c := startThreeNodes(t, withUsers)
	operator := c.nodes["a"].connect()
	operator.expect("ACL SETUSER goes on >g %R~repld:log* "+allRights, "+OK")
	operator.expect("ACL SETUSER stays on >s "+allRights, "+OK")
	var revoked, kept []*userClient
	for _, m := range c.nodes {
		subscriber, worker, reader, other := m.login("goes", "g"), m.login("goes", "g"), m.login("goes", "g"), m.login("stays", "s")
		subscriber.expect("SUBSCRIBE news", "subscribe")
		other.expect("SUBSCRIBE news", "subscribe")
		worker.send("BLPOP jobs 0")
		reader.send("XREAD BLOCK 0 STREAMS repld:log $")
		revoked, kept = append(revoked, subscriber, worker, reader), append(kept, other)
	}
	time.Sleep(15 * time.Second) // until no node has a lease
	operator.expect("ACL DELUSER goes", ":1")
	operator.expect("RPUSH jobs 1", ":1")
	operator.expect("PUBLISH news one", ":")
	operator.expect("PUBLISH news two", ":")
	for _, s := range revoked {
		s.expectClosed()
	}
	for _, s := range kept {
		s.expectNext("message news one")
		s.expectNext("message news two")
	}
	operator.expect("LLEN jobs", ":1")
}

// The active refuses the forwarded command of a revoked user, whatever the standby believes.
func TestActiveChecksForwardedUser(t *testing.T) { bubble.Test(t, testActiveChecksForwardedUser) }
func testActiveChecksForwardedUser(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) { withUsers(name, o); o.Client.ForwardWait = 200 * time.Millisecond })
	operator, standby := c.nodes["a"].connect(), c.nodes["b"]
	operator.expect("ACL SETUSER shop on >new "+allRights, "+OK")
	standby.login("shop", "new")
	// This is how a standby that was paused after its own check appears to the active.
	standby.server.SetReplicatedUsers(map[string]string{"shop": "on #" + hashOf("old") + " " + allRights})
	standby.login("shop", "old").expect("SET k v", "-MASTERDOWN")
	operator.expect("EXISTS k", ":0")
	standby.login("shop", "old").expect("ACL SETUSER other on >o", "-ERR no user was changed")
}

// Neither a password nor its hash leaves the state, except through ACL GETUSER and ACL LIST.
// Security: SEC11.
func TestUserSecretsStayHidden(t *testing.T) { bubble.Test(t, testUserSecretsStayHidden) }
func testUserSecretsStayHidden(t *testing.T) {
	c := startThreeNodes(t, withUsers)
	a, b := c.nodes["a"], c.nodes["b"]
	operator, monitor := b.connect(), b.connect()
	monitor.expect("MONITOR", "+OK")
	operator.expect("CONFIG SET slowlog-log-slower-than 0", "+OK")
	operator.expect("ACL SETUSER shop on >secret +get", "+OK")
	operator.expect("ACL SETUSER shop secret", "-ERR") // a forgotten >
	operator.expect("ACL DRYRUN shop ACL SETUSER shop >secret", "This user")
	operator.expect("REPLD.ONCE id 1000 ACL SETUSER shop >secret", "-ERR")
	operator.expect("SET k v", "+OK")
	operator.expect("ECHO end", "end")
	c.waitSettled("a")
	frames, err := a.group.History.DescribeFrames(1, a.logEnd().LSN)
	requireNoError(t, err)
	shown := map[string]string{
		"log": fmt.Sprint(frames), "journal of a": a.journal(), "journal of b": b.journal(),
		"slow log": operator.do("SLOWLOG GET 100"), "feed": operator.do("XREAD STREAMS repld:log 0"),
	}
	for !strings.Contains(shown["monitor"], `"end"`) {
		shown["monitor"] += monitor.read()
	}
	for what, text := range shown {
		if strings.Contains(text, "secret") || strings.Contains(text, hashOf("secret")[:16]) {
			t.Errorf("the %s shows the password or its hash: %s", what, text)
		}
	}
	const audit = `"name":"shop","rules":["on","#***","+get"]`
	for what, want := range map[string]string{"log": `set user "shop"`, "journal of a": audit, "journal of b": "as user default", "feed": " k "} {
		if !strings.Contains(shown[what], want) {
			t.Errorf("the %s lacks %s: %s", what, want, shown[what])
		}
	}
}
