package server

import (
	"strings"
	"testing"

	"repld/internal/redis/acl"
	"repld/test/support/bubble"
)

const (
	getEvents = "CONFIG GET notify-keyspace-events"
	setEvents = "CONFIG SET notify-keyspace-events "
)

func eventsReply(classes string) string { return `["notify-keyspace-events" "` + classes + `"]` }

// newEventsNode returns a node whose user app has further rules, and whose client.events is Ex.
func newEventsNode(t *testing.T, rules string) *agentNode {
	n := newAgentNode(t, Options{Events: "Ex"})
	n.SetACL(mustParseUsers(t, strings.Replace(agentUsers, "\n", " "+rules+"\n", 1)))
	return n
}

func TestEventsRule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newEventsNode(t, acl.EventsRule)
		app := n.client("app")
		expect(t, app.pipeline(getEvents, setEvents+"Kg", getEvents), eventsReply("xE"), "+OK", eventsReply("gxKE"))
		app.send(string(encode("config", "set", "NOTIFY-KEYSPACE-EVENTS", "")))
		expect(t, []string{app.reply(), app.do(getEvents)}, "+OK", eventsReply("gxKE"))
		expect(t, app.pipeline("MULTI", setEvents+"l", setEvents+"s", "EXEC", getEvents)[3:], "[+OK +OK]", eventsReply("glsxKE"))
		for _, line := range []string{
			setEvents + "A maxclients 1", "CONFIG SET maxclients 1", "CONFIG SET json-enabled yes",
			getEvents + " dir", "CONFIG GET *", "CONFIG GET notify-*", "CONFIG RESETSTAT",
		} {
			expectStarts(t, app.pipeline(line), "-NOPERM")
		}
		root := n.client("root")
		for _, c := range []*peer{app, root} {
			if got := c.do(setEvents + addMark + "h"); !strings.Contains(got, "Invalid event class") {
				t.Errorf("the mark of a standby from a client: %s", got)
			}
		}
		expect(t, root.pipeline(setEvents+"Eh", getEvents), "+OK", eventsReply("hE"))
		expect(t, app.pipeline(setEvents+"z", getEvents), "+OK", eventsReply("hzE"))
	})
}

func TestRepeatedEventsAreNotLogged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newEventsNode(t, acl.EventsRule)
		before := n.state.Committed()
		expect(t, n.client("app").pipeline(setEvents+"Ex", setEvents+"E"), "+OK", "+OK")
		if now := n.state.Committed(); now != before {
			t.Errorf("the log has grown from %d to %d", before, now)
		}
	})
}

func TestEventsRuleIsStoredAndRemoved(t *testing.T) {
	table := allCommands()
	set, _ := table.Lookup([][]byte{[]byte("config"), []byte("set")})
	for rules, want := range map[string]bool{
		"RULE": true, "+@all -@admin RULE -select +select -flushall": true, "RULE +@read": true,
		"RULE -@admin": false, "RULE -config": false, "RULE -config|set": false, "RULE -@all": false, "RULE reset": false,
	} {
		stored, err := acl.Edit(table, "u", "", strings.Fields(strings.Replace(rules, "RULE", acl.EventsRule, 1)))
		if err != nil {
			t.Fatal(err)
		}
		u := mustParseUsers(t, "user u "+stored).Get("u")
		args := [][]byte{[]byte("config"), []byte("set"), []byte("notify-keyspace-events"), []byte("A")}
		if got := u.Check(table, set, args) == nil; got != want {
			t.Errorf("%s is stored as %s, and allows events: %t", rules, stored, got)
		}
	}
}

// Rule 1: the refusal names the missing rule, and the operator sees it on the node.
func TestAgentNeedsTheEventsRule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newEventsNode(t, "")
		_, connect := newTestAgent(t, n.stream("app"))
		_, step, _ := strings.Cut(connect().do(setEvents+"KEA"), "keyspace events, add ")
		rule, where, _ := strings.Cut(step, " ")
		if log := n.client("root").do("ACL LOG"); !strings.Contains(log, "config|set") || !strings.Contains(where, "of app") {
			t.Fatalf("the step is %q, and ACL LOG has %s", step, log)
		}
		_, connect = newTestAgent(t, newEventsNode(t, rule).stream("app"))
		expect(t, connect().pipeline(setEvents+"KEA", getEvents), "+OK", eventsReply("AKE"))
	})
}

// Rule 2
func TestAgentOnlyAddsEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, connect := newTestAgent(t, newEventsNode(t, "").stream("root"))
		c := connect()
		expect(t, c.pipeline(setEvents+"Kg", getEvents), "+OK", eventsReply("gxKE"))
		expect(t, c.pipeline("MULTI", setEvents+"l", "EXEC", getEvents)[2:], "[+OK]", eventsReply("glxKE"))
		expectStarts(t, c.pipeline(setEvents+"A timeout 1"), "-NOPERM an agent")
	})
}

func TestAgentListsItsOwnClients(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		n.client("root").do("CLIENT SETNAME elsewhere")
		_, connect := newTestAgent(t, n.stream("app"))
		connect().do("CLIENT SETNAME worker")
		c := connect()
		for _, list := range []string{c.do("CLIENT LIST"), c.pipeline("MULTI", "INCR n", "CLIENT LIST", "EXEC")[3]} {
			if strings.Count(list, " name=") != 2 || !strings.Contains(list, "name=worker") {
				t.Errorf("got %s", list)
			}
		}
		expectStarts(t, n.stream("root").link().do("CLIENT LIST"), "-ERR 'client|list' is not allowed")
	})
}
