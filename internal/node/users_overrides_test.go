package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/users"
	"repld/internal/operate/admin"
	"repld/internal/redis/server"
	"repld/test/support/bubble"
)

// withOldFile gives each node a file with passwords that the tests revoke.
func withOldFile(name string, o *Options) {
	withUsers(name, o)
	o.Client.ACL, _ = server.ParseACL("user app on >old " + allRights + "\nuser gone on >old " + allRights +
		"\nuser exporter on >e +info")
}

func revokeOldFile(t *testing.T, m *testNode) {
	t.Helper()
	for _, c := range []admin.UserChange{
		{Name: "app", FromFile: true, EvenIfHidden: true},
		{Name: "app", Rules: []string{"resetpass", ">new"}},
		{Name: "gone", Delete: true, EvenIfHidden: true},
	} {
		_, err := m.changeUser(c)
		requireNoError(t, err)
	}
}

func (m *testNode) expectLogins(replies map[string]string) {
	m.t.Helper()
	for login, want := range replies {
		m.connect().expect("AUTH "+login, want)
	}
}

var afterRevocation = map[string]string{
	"app old": "-WRONGPASS", "gone old": "-WRONGPASS", "app new": "+OK", "exporter e": "+OK",
}

// R43
func TestOldFileBringsNoPasswordBack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, withOldFile)
		adopted := c.nodes["b"].login("app", "old")
		_, err := c.nodes["a"].changeUser(admin.UserChange{Name: "app", FromFile: true, EvenIfHidden: true})
		requireNoError(t, err)
		adopted.expect("SET k 1", "+OK")
		revokeOldFile(t, c.nodes["a"])
		adopted.expectClosed()
		for _, m := range c.nodes {
			m.expectLogins(afterRevocation)
		}

		// Without an active, b knows which lines count, and the rebuilt c admits only the operator.
		c.stop("a")
		c.stop("b")
		c.stop("c")
		c.disks["c"] = vfs.NewMem()
		c.start("b", "c")
		c.nodes["b"].expectLogins(map[string]string{"app old": "-MASTERDOWN", "gone old": "-MASTERDOWN", "exporter e": "+OK"})
		c.nodes["c"].expectLogins(map[string]string{"app old": "-MASTERDOWN", "exporter e": "-MASTERDOWN"})
		c.nodes["c"].connect().expect("ACL WHOAMI", "default")
		c.start("a")
		until(t, func() error { _, err := c.nodes["a"].promote(admin.PromoteRequest{}); return err })
		c.waitSettled("a")
		c.nodes["c"].expectLogins(afterRevocation)

		_, err = c.nodes["a"].changeUser(admin.UserChange{Name: "gone", Delete: true, UseFile: true})
		requireNoError(t, err)
		c.nodes["c"].login("gone", "old")
	})
}

// R43: no session of a replicated user makes this node ask.
func TestReturningNodeLearnsOfRevocation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, withOldFile)
		c.stop("c")
		revokeOldFile(t, c.nodes["a"])
		c.start("c")
		time.Sleep(2 * time.Second)
		c.nodes["c"].connect().expect("AUTH gone old", "-WRONGPASS")
	})
}

// R43
func TestRollbackKeepsRevocations(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, func(name string, o *Options) { withOldFile(name, o); laggedC(name, o) })
		target := c.nodes["a"].logEnd().LSN
		revokeOldFile(t, c.nodes["a"])
		c.waitSettled("a")
		plan, err := c.nodes["c"].promote(admin.PromoteRequest{ToLSN: target, Plan: true, FormerUsers: true})
		if text := fmt.Sprint(plan); err != nil || !strings.Contains(text, "deleted users come back: gone") {
			t.Errorf("%s: %v", text, err)
		}
		_, err = c.nodes["c"].promote(admin.PromoteRequest{ToLSN: target, AcceptCut: true})
		requireNoError(t, err)
		c.waitSettled("c")
		for _, m := range c.nodes {
			m.expectLogins(afterRevocation)
		}
	})
}

// R43: the standby's file belongs to another cluster, until that takes the source's place.
func TestShippingStandbyKeepsItsOwnUsers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, dir := newArchivingCluster(t, withOldFile)
		a := c.nodes["a"]
		revokeOldFile(t, a)
		a.mustSet("k")
		a.backup(t)
		dr := newShippingCluster(t, dir, func(o *Options) {
			withUsers("z", o)
			o.Client.ACL, _ = server.ParseACL("user app on >own " + allRights)
		})
		for range 2 { // the second start finds the source's rows
			dr.start()
			time.Sleep(3 * time.Second)
			dr.nodes["z"].expectLogins(map[string]string{"app own": "+OK"})
			dr.stop("z")
		}
		dr.start()
		z := dr.nodes["z"]
		_, err := z.promote(admin.PromoteRequest{AllowDataLoss: true})
		requireNoError(t, err)
		z.expectLogins(map[string]string{"app own": "-WRONGPASS", "app old": "-WRONGPASS", "app new": "+OK"})
	})
}

// R43: the operator must not believe that the edit has revoked a password.
func TestEditOfOverriddenLineIsAnError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const gone = "user gone on >old " + allRights + "\n"
		const old, edited = gone + "user app on >old " + allRights, gone + "user app on >edited " + allRights
		file := old
		c := startThreeNodes(t, func(name string, o *Options) {
			withUsers(name, o)
			o.Client.ACL, _ = server.ParseACL(file)
		})
		revokeOldFile(t, c.nodes["a"])
		reload := func(text string) {
			t.Helper()
			list, _ := server.ParseACL(text)
			_, err := c.nodes["b"].SetACL(list)
			said := fmt.Sprint(err)
			if strings.Contains(said, "remove app --use-file") != (text == edited) || strings.Contains(said, "gone") {
				t.Errorf("%q: %v", text, err)
			}
			c.nodes["b"].waitForAlarm(alarmUsersFile, text == edited)
		}
		for _, text := range []string{old, edited, edited, gone, edited, gone, old} {
			reload(text)
		}
		for _, file = range []string{old, edited} {
			c.stop("b")
			c.start("b")
			c.nodes["b"].waitForAlarm(alarmUsersFile, file == edited)
			reload(file)
			c.nodes["b"].expectLogins(map[string]string{"app new": "+OK", "app edited": "-WRONGPASS"})
		}
		_, err := c.nodes["a"].changeUser(admin.UserChange{Name: "app", Delete: true, UseFile: true})
		requireNoError(t, err)
		c.nodes["b"].expectLogins(map[string]string{"app edited": "+OK", "app new": "-WRONGPASS"})
		c.nodes["b"].waitForAlarm(alarmUsersFile, false)
	})
}

// R43: the groups of a node share its file.
func TestNewGroupAdmitsOnlyTheOperatorUntilAnImport(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first := startThreeNodes(t, withOldFile)
		addGroup := func() *cluster {
			return startThreeNodes(t, func(name string, o *Options) {
				withOldFile(name, o)
				o.FirstUsers = func() map[string]string {
					return users.FirstRows(first.disks[name], []string{defaultGroupDir})
				}
			})
		}
		_, err := first.nodes["a"].changeUser(admin.UserChange{Name: "billing", Rules: []string{"on", ">b"}})
		requireNoError(t, err)
		// No line is revoked yet.
		addGroup().nodes["b"].expectLogins(map[string]string{"app old": "+OK"})

		revokeOldFile(t, first.nodes["a"])
		added := addGroup()
		_, err = added.nodes["a"].changeUser(admin.UserChange{Name: "other", Rules: []string{"on"}, MustBeNew: true})
		requireNoError(t, err)
		added.stop("c")
		added.start("c")
		for _, m := range added.nodes {
			m.expectLogins(map[string]string{"app old": "-WRONGPASS", "gone old": "-WRONGPASS", "exporter e": "-WRONGPASS"})
			m.connect().expect("ACL WHOAMI", "default")
			m.awaitAlarm(alarmUsersFile, "replctl user import")
		}
		// An export does not name gone if its line has left the file of the active.
		_, err = added.nodes["a"].changeUser(admin.UserChange{
			Name: "app", Rules: []string{"reset", "on", ">new"}, EvenIfHidden: true,
		})
		requireNoError(t, err)
		for _, m := range added.nodes {
			m.expectLogins(afterRevocation)
			m.waitForAlarm(alarmUsersFile, false)
		}
	})
}
