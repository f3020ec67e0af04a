package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/alarms"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/internal/sharding"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// waitMayStop waits until the monitoring port of h allows node to stop or, if why is set, refuses
// with that reason.
func waitMayStop(t *testing.T, h HostedGroup, node, why string) {
	t.Helper()
	until(t, func() error {
		var c admin.StopCheck
		w := httptest.NewRecorder()
		h.MonitoringHandler().ServeHTTP(w, httptest.NewRequest("GET", admin.PathMayStop+"?node="+node, nil))
		err := json.Unmarshal(w.Body.Bytes(), &c)
		if err != nil || c.MayStop != (why == "") || c.MayStop != (w.Code == http.StatusOK) || !strings.Contains(w.Body.String(), why) {
			return fmt.Errorf("want %q, got %d %s", why, w.Code, w.Body)
		}
		return nil
	})
}

// requestDrain sends body to the admin socket of h, and reports whether the node is then drained.
func requestDrain(h HostedGroup, body string) bool {
	w := httptest.NewRecorder()
	h.AdminHandler().ServeHTTP(w, httptest.NewRequest("POST", admin.Drain.Path, strings.NewReader(body)))
	return strings.Contains(w.Body.String(), `"drained":true`)
}

// With the witness down, neither data node may stop (R18).
func TestMayStopWithWitnessDown(t *testing.T) { bubble.Test(t, testMayStopWithWitnessDown) }
func testMayStopWithWitnessDown(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		withAutoFailover(o)
	}, "a", "b")
	disk := vfs.NewMem()
	w, stop := c.witness(disk)
	c.start("a", "b")
	c.waitElected(0)
	for _, node := range c.names {
		waitMayStop(t, w, node, "")
		waitMayStop(t, c.nodes["a"], node, "")
	}
	if !requestDrain(w, "") {
		t.Fatal("the witness is not drained")
	}
	waitMayStop(t, c.nodes["a"], "", "w is drained")
	until(t, func() error {
		if got := admin.ValueOrZero(c.nodes["a"].Status(t.Context(), false).TakeOver).Stopping; fmt.Sprint(got) != "[w]" {
			return fmt.Errorf("the status shows %v as drained", got)
		}
		return nil
	})

	stop()
	for _, n := range c.nodes {
		waitMayStop(t, n, "", "w does not answer")
		if requestDrain(n, "") {
			t.Errorf("%s is drained while the witness is down", n.o.Name)
		}
	}
	c.witness(disk) // the restart has ended its drain, and the refused ones have left nothing
	for _, n := range c.nodes {
		waitMayStop(t, n, "", "")
	}
}

// Of nodes that ask at the same time, at most one is drained.
// Rule: R18.
func TestConcurrentDrains(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testConcurrentDrains)
}
func testConcurrentDrains(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) {
		onRaft(o)
		withAutoFailover(o)
	}, "a", "b", "c")
	c.start()
	c.waitSettled(c.waitElected(0))
	for range 20 {
		for _, n := range c.nodes {
			requestDrain(n, `{"cancel":true}`)
		}
		waitMayStop(t, c.nodes["a"], "", "")
		var asked sync.WaitGroup
		granted := make(chan string, len(c.names))
		for name, n := range c.nodes {
			asked.Go(func() {
				if requestDrain(n, "") {
					granted <- name
				}
			})
		}
		if asked.Wait(); len(granted) > 1 {
			t.Fatalf("%s and %s are both drained", <-granted, <-granted)
		}
	}
}

// A command that gives up ends only its own drain, and a forgotten drain raises an alarm (R12).
func TestDrainLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var d drainState
		allow := func() bool { return d.announced.Load() }
		d.request("first", allow)
		d.request("second", allow)
		d.request("first", func() bool { return false })
		if d.release("second"); !d.announced.Load() {
			t.Fatal("a drain has ended with another one, or with a refused repetition")
		}
		journal, err := events.Open(events.Options{FS: vfs.NewMem(), Dir: "."})
		if err != nil {
			t.Fatal(err)
		}
		registry := alarms.New(journal)
		go func() { _ = d.watch(t.Context(), registry) }()
		for _, x := range []struct {
			after  time.Duration
			raised bool
		}{{drainAlarmAfter - time.Second, false}, {time.Minute, true}} {
			if time.Sleep(x.after); (registry.Get(alarmDrained) != "") != x.raised {
				t.Fatalf("alarms: %v", registry.List())
			}
		}
		d.release("")
		if time.Sleep(time.Minute); d.announced.Load() || registry.Count() > 0 {
			t.Errorf("after the release: announced %v, alarms %v", d.announced.Load(), registry.List())
		}
	})
}

// groupOfA is a group whose only known member, a, may stop.
type groupOfA struct{ HostedGroup }

func (groupOfA) checkStop(_ context.Context, node string) (admin.GroupStopCheck, bool) {
	return admin.GroupStopCheck{}, node == "a"
}

// A member answers for its group on the peer port. A node that gets no such answer refuses, and
// names the way out.
func TestMayStopOfRemoteGroup(t *testing.T) {
	entry := new(atomic.Pointer[groupEntry])
	g := &Groups{
		o: GroupsOptions{Node: "b", Names: []string{"g1"}, Sharding: &ShardingOptions{
			Options: sharding.Options{Groups: []sharding.Assignment{{Group: "g1"}}},
		}},
		entries: map[string]*atomic.Pointer[groupEntry]{"g1": entry},
	}
	mayStop := func(node string) bool {
		w := httptest.NewRecorder()
		g.localSlotGroups().ServeHTTP(w, httptest.NewRequest("GET", admin.GroupPrefix+"g1"+admin.MayStop.Path+"?node="+node, nil))
		var c admin.StopCheck
		return json.Unmarshal(w.Body.Bytes(), &c) == nil && c.MayStop && len(c.Groups) == 1 && c.Groups[0].Group == "g1"
	}
	entry.Store(&groupEntry{HostedGroup: groupOfA{}})
	if !mayStop("a") || mayStop("z") {
		t.Error("a member must answer for a, and not for z")
	}
	g.MarkDown("g1", ErrNotMember)
	if mayStop("a") {
		t.Error("a node answers for a group that it does not run")
	}
	c := admin.NewStopCheck("a", g.checkStop(t.Context(), "a"))
	if c.MayStop || !strings.Contains(fmt.Sprint(c.Objections()), "run replctl may-stop on a") {
		t.Errorf("without an answer of a member: %+v", c)
	}
}
