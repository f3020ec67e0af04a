//go:build integration

package node

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"repld/internal/group/users"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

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

	plan, err := lagged.promote(admin.PromoteRequest{ToLSN: target, Plan: true, FormerUsers: true})
	requireNoError(t, err)
	want := &admin.UserRollback{Revived: []string{"deleted"}, Reverted: []string{"rotated"}, Lost: []string{"added"}}
	if !reflect.DeepEqual(plan.Moment.Users, want) || !strings.Contains(fmt.Sprint(plan.Notes), want.String()) {
		t.Fatalf("users %+v, notes %q", plan.Moment.Users, plan.Notes)
	}
	_, err = lagged.promote(admin.PromoteRequest{ToLSN: target, AcceptCut: true, FormerUsers: true})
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
