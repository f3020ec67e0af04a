package node

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"repld/internal/group/users"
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

	r, err := c.nodes["b"].changeUser(admin.UserChange{Name: "local", Delete: true, EvenIfHidden: true})
	requireNoError(t, err)
	want := []admin.NodeUsers{{Node: "a", InFile: []string{"local"}}, {Node: "b"}, {Node: "c", Off: true}}
	if !reflect.DeepEqual(r.Nodes, want) {
		t.Errorf("reports %+v, want %+v", r.Nodes, want)
	}

	b.expect("ACL DELUSER shop", ":1") // a user who deletes itself gets the reply
	b.expectClosed()
}

// A change names the nodes whose ACL files and connections it could not check.
func TestUserChangeNamesSilentNodes(t *testing.T) { bubble.Test(t, testUserChangeNamesSilentNodes) }
func testUserChangeNamesSilentNodes(t *testing.T) {
	c, _, nodes := startUserCluster(t)
	active := c.nodes[nodes[0]]
	active.connect().expect("ACL SETUSER shop on >s", "+OK")
	c.stop(nodes[2])
	r, err := active.changeUser(admin.UserChange{Name: "shop", Delete: true})
	requireNoError(t, err)
	if !reflect.DeepEqual(r.Silent, nodes[2:]) {
		t.Errorf("the silent nodes are %v, want %v", r.Silent, nodes[2:])
	}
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
		if n := m.SetACL(without); n != 0 {
			t.Errorf("the reload of %s closed %d connections", name, n)
		}
	}
	root.expect("SET k v", "+OK")
	_, err = c.nodes["c"].changeUser(admin.UserChange{Name: "root", FromFile: true, EvenIfHidden: true})
	requireNoError(t, err) // it is safe to repeat
	c.nodes["a"].connect().expect("ACL DELUSER root", ":1")
	root.expectClosed()
}

// A revocation waits for the lease of a standby that it cannot reach. That standby then serves no
// replicated user, and never claims that a password is wrong.
// Security: SEC11.
func TestRevocationWaitsForLease(t *testing.T) { bubble.Test(t, testRevocationWaitsForLease) }
func testRevocationWaitsForLease(t *testing.T) {
	c, f, nodes := startUserCluster(t)
	operator, standby := c.nodes[nodes[0]].connect(), c.nodes[nodes[1]]
	operator.expect("ACL SETUSER goes on >g "+allRights, "+OK")
	operator.expect("ACL SETUSER stays on >s "+allRights, "+OK")
	goes, stays, root := standby.login("goes", "g"), standby.login("stays", "s"), standby.login("root", "r")
	f.isolate(nodes[1], nodes[0], nodes[2])
	operator.expect("ACL DELUSER goes", ":1")

	began, later := time.Now(), standby.connect()
	goes.send("PING")
	later.send("AUTH stays s\r\nFLUSHALL")
	root.expect("PING", "+PONG")
	standby.login("root", "r")
	if time.Since(began) > time.Second {
		t.Error("a user of the file has waited for the lease")
	}
	goes.expectNext("-MASTERDOWN")
	later.expectNext("-MASTERDOWN")
	later.expectClosed() // FLUSHALL must not run as the default user
	if took := time.Since(began); took < userWait || took > userWait+time.Second {
		t.Errorf("the refusal took %s, want %s", took, userWait)
	}

	// Commands that wait continue when the lease returns, by the users that come with it.
	again := standby.connect()
	stays.send("PING")
	again.send("AUTH goes g")
	f.heal()
	stays.expectNext("+PONG")
	again.expectNext("-WRONGPASS")
}

// A command that has waited for the lease does not run if the lease revokes its user.
func TestRevokedWhileWaiting(t *testing.T) { bubble.Test(t, testRevokedWhileWaiting) }
func testRevokedWhileWaiting(t *testing.T) {
	c, f, nodes := startUserCluster(t)
	operator := c.nodes[nodes[0]].connect()
	operator.expect("ACL SETUSER goes on >g "+allRights, "+OK")
	goes := c.nodes[nodes[1]].login("goes", "g")
	f.isolate(nodes[1], nodes[0], nodes[2])
	operator.expect("ACL DELUSER goes", ":1")
	goes.send("PING")
	f.heal()
	goes.expectClosed()
}

// A new active waits for the leases of its predecessor, which itself stops serving users.
func TestRevocationAfterFailover(t *testing.T) { bubble.Test(t, testRevocationAfterFailover) }
func testRevocationAfterFailover(t *testing.T) {
	c, f, nodes := startUserCluster(t)
	old := c.nodes[nodes[0]]
	old.connect().expect("ACL SETUSER goes on >g "+allRights, "+OK")
	goes, epoch := old.login("goes", "g"), old.epoch()
	f.isolate(nodes[0], nodes[1:]...)
	next := c.nodes[c.waitElected(epoch, nodes[0])]
	// Without a session to the old active, nothing but its lease makes the change wait.
	next.mesh.Drop(nodes[0], errors.New("dropped by the test"))
	began := time.Now()
	next.connect().expect("ACL DELUSER goes", ":1")
	if took := time.Since(began); took > users.LeaseLength+100*time.Millisecond {
		t.Errorf("the revocation took %s", took)
	}
	goes.send("PING")
	goes.expectClosed()
	f.heal()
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
	operator.expect("ACL SETUSER goes on >g "+allRights, "+OK")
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

// The plan of a rollback names the users that it changes, and so does the new active. The list of
// one state recreates its users in another.
func TestRollbackNamesUsers(t *testing.T) { bubble.Test(t, testRollbackNamesUsers) }
func testRollbackNamesUsers(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) { withUsers(name, o); laggedC(name, o) })
	operator, lagged := c.nodes["a"].connect(), c.nodes["c"]
	for _, name := range []string{"deleted", "rotated", "same"} {
		operator.expect("ACL SETUSER "+name+" on >old", "+OK")
	}
	target := c.nodes["a"].logEnd().LSN
	operator.expect("ACL DELUSER deleted", ":1")
	operator.expect("ACL SETUSER rotated resetpass >new", "+OK")
	operator.expect("ACL SETUSER added on >new ~k* &c +get", "+OK")
	c.waitSettled("a")
	saved, err := admin.ListUsers.Run(t.Context(), lagged.api(), admin.None{}, nil)
	requireNoError(t, err)

	plan, err := lagged.promote(admin.PromoteRequest{ToLSN: target, Plan: true})
	requireNoError(t, err)
	want := &admin.UserRollback{Revived: []string{"deleted"}, Reverted: []string{"rotated"}, Lost: []string{"added"}}
	if !reflect.DeepEqual(plan.Moment.Users, want) || !strings.Contains(fmt.Sprint(plan.Notes), want.String()) {
		t.Fatalf("users %+v, notes %q", plan.Moment.Users, plan.Notes)
	}
	_, err = lagged.promote(admin.PromoteRequest{ToLSN: target, AcceptCut: true})
	requireNoError(t, err)
	if !strings.Contains(lagged.journal(), want.String()) {
		t.Errorf("the journal does not name the users: %s", lagged.journal())
	}
	c.waitSettled("c")
	lagged.login("deleted", "old")

	req := admin.ChangeUsersRequest{Changes: []admin.UserChange{{Name: "deleted", Delete: true}}}
	for _, u := range saved.Users {
		req.Changes = append(req.Changes, admin.UserChange{Name: u.Name, Rules: strings.Fields("reset " + u.Rules)})
	}
	_, err = admin.ChangeUsers.Run(t.Context(), lagged.api(), req, nil)
	requireNoError(t, err)
	if now, err := admin.ListUsers.Run(t.Context(), lagged.api(), admin.None{}, nil); err != nil || !reflect.DeepEqual(now, saved) {
		t.Errorf("users %+v (%v), want %+v", now, err, saved)
	}
}
