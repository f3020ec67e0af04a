package node

import (
	"io"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/setup"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
	"repld/test/support/bubble"
)

// pastValue is in each value that a test has deleted, overwritten or let expire.
const pastValue = "past-value"

// startWithPastValues starts a node with the users of replctl init, and returns its operator.
func startWithPastValues(t *testing.T, noDefaultHistory bool) (*testNode, *userClient) {
	c := newCluster(t, 0, func(name string, o *Options) {
		withUsers(name, o)
		o.Client.NoDefaultHistory = noDefaultHistory
		o.Client.ACL, _ = server.ParseACL(setup.ACLLine("app", "pw", setup.RoleWrite.ACLRules()) +
			setup.ACLLine("report", "pw", setup.RoleRead.ACLRules()))
	}, "a")
	c.start()
	c.waitSettled("a")
	a := c.nodes["a"]
	operator := a.connect()
	for _, command := range []string{
		"SET k $", "SET k new", "SET taken $", "REPLD.ONCE id 600000 GETDEL taken", "SET expires $ PX 10",
		"HSET h $ $", "DEL h", "XADD x * $ $", "DEL x", "RPUSH l $", "LPOP l", "SET $ 1", "DEL $",
	} {
		if got := operator.do(strings.ReplaceAll(command, "$", pastValue)); got[0] == '-' {
			t.Fatalf("%s: %s", command, got)
		}
	}
	time.Sleep(time.Second)
	return a, operator
}

// R43
func TestNoCommandShowsPastValuesWithoutTheRight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, operator := startWithPastValues(t, false)
		arguments := []string{
			"", "1", "*", "k", "taken", "repld:log", "STREAMS repld:log 1", "STREAMS repld:log@*:* 0",
			"repld:log - +", "- +", "id 600000 GETDEL k", "id 600000 GETDEL taken",
		}
		names := strings.Fields(operator.do("COMMAND LIST"))
		if len(names) < 300 || !strings.Contains(operator.do("XREAD STREAMS repld:log 1"), pastValue) {
			t.Fatalf("the operator sees %d commands, or no past value", len(names))
		}
		for _, user := range []string{"report", "app"} {
			for _, name := range names {
				for _, args := range arguments {
					c, command := a.login(user, "pw"), strings.ReplaceAll(name, "|", " ")+" "+args
					c.send(command + "\r\nQUIT")
					_ = c.conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
					if reply, _ := io.ReadAll(c.in); strings.Contains(string(reply), pastValue) {
						t.Fatalf("%s gets %q for %s", user, reply, command)
					}
					_ = c.conn.Close()
				}
			}
		}
	})
}

// R43
func TestHistoryNeedsItsOwnRight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const read = "XREAD STREAMS repld:log 1"
		a, application := startWithPastValues(t, true)
		application.expect(read, "-NOPERM")
		application.expect("ACL DRYRUN default "+read, "The change feed")
		for _, step := range []struct {
			rules   string
			allowed bool
		}{
			{"on >pw ~repld:* ~* &* +@all", false}, {acl.HistoryRule, true}, {"allkeys", true}, {"resetkeys ~*", false},
			{"resetkeys " + acl.HistoryRule + " ~k ~taken", true}, {"-xread", false},
		} {
			_, err := a.changeUser(admin.UserChange{Name: "cdc", Rules: strings.Fields(step.rules)})
			requireNoError(t, err)
			if got := a.login("cdc", "pw").do(read); strings.Contains(got, pastValue) != step.allowed {
				t.Errorf("after %s: %.100s", step.rules, got)
			}
			if got := application.do("ACL DRYRUN cdc " + read); (got == "+OK") != step.allowed {
				t.Errorf("the dry run after %s: %s", step.rules, got)
			}
		}
	})
}

// R43: the reply follows its user to another node, and no other user executes the command again.
func TestSavedReplyIsOnlyForItsUser(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const once = "REPLD.ONCE id 600000 INCR n"
		c := startThreeNodes(t, withOldFile)
		c.nodes["b"].login("app", "old").expect(once, ":1")
		for _, m := range c.nodes {
			m.login("gone", "old").expect(once, "-ERR this id belongs to another user")
			m.connect().expect(once, "-ERR this id belongs to another user")
			m.login("app", "old").expect(once, ":1")
		}
		c.nodes["a"].connect().expect("INCR n", ":2")
	})
}
