package node

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"repld/internal/base/durable"
	"repld/internal/group/switchover"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
)

func (m *testNode) switchover(req admin.SwitchoverRequest) (admin.PromoteResult, error) {
	return admin.Switchover.Run(m.t.Context(), m.group.API(), req, nil)
}

// outcome waits until the event journal has the result of a scheduled switchover.
func (m *testNode) outcome(since uint64) (text string) {
	m.t.Helper()
	until(m.t, func() error {
		all, _ := m.events.Since(since, 1000)
		for _, e := range all {
			if text = e.AttrText("outcome"); e.Kind == events.Promotion && text != "" {
				return nil
			}
		}
		return errors.New("the journal does not say how the scheduled switchover ended")
	})
	return text
}

// A scheduled switchover survives a restart, shows in the status, and runs when it is due.
func TestScheduledSwitchover(t *testing.T) { bubble.Test(t, testScheduledSwitchover) }
func testScheduledSwitchover(t *testing.T) {
	c := startThreeNodes(t, nil)
	// Any node forwards the request to the active.
	c.nodes["b"].mustSchedule(t, admin.SwitchoverRequest{To: "c", At: time.Now().Add(time.Hour), Reason: "kernel"})
	old := c.nodes["a"]
	planned := *old.group.Schedule.Get()
	c.stop("a")
	at := time.Now().UTC() // simulate that the hour has passed
	planned.At = at
	text, err := json.Marshal(planned)
	if err == nil {
		err = durable.ReplaceFile(old.o.FS, old.file(switchover.ScheduleFile), text)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.start("a")
	a := c.nodes["a"]
	if s := a.Status(t.Context(), true).Nodes[0].Failover.Scheduled; s == nil || s.To != "c" || !s.At.Equal(at) || s.From != "a" || s.Reason != "kernel" {
		t.Fatalf("after a restart status shows %+v", s)
	}
	c.promote("a")
	if why := a.outcome(0); !strings.Contains(why, "c is active in epoch") {
		t.Fatal(why)
	}
	c.waitSettled("c")
	if s := a.group.Schedule.Get(); s != nil || fileExists(t, a.o.FS, a.file(switchover.ScheduleFile)) {
		t.Fatalf("it is still planned: %+v", s)
	}
	rec, err := c.nodes["c"].group.Token.Load(t.Context())
	if err != nil || !strings.Contains(rec.Reason, "switchover") {
		t.Fatalf("%+v, %v", rec, err)
	}
}

func (m *testNode) mustSchedule(t *testing.T, req admin.SwitchoverRequest) {
	t.Helper()
	if r, err := m.switchover(req); err != nil || r.Scheduled == nil || r.Already {
		t.Fatalf("%+v, %v", r, err)
	}
}

// Scheduling and canceling are idempotent, a second schedule is refused, and a cancellation
// survives a restart.
func TestScheduleIsIdempotent(t *testing.T) { bubble.Test(t, testScheduleIsIdempotent) }
func testScheduleIsIdempotent(t *testing.T) {
	c := startThreeNodes(t, nil)
	a, b := c.nodes["a"], c.nodes["b"]
	at := time.Now().Add(time.Hour)
	a.mustSchedule(t, admin.SwitchoverRequest{To: "b", At: at})
	if r, err := b.switchover(admin.SwitchoverRequest{To: "b", At: at}); err != nil || !r.Already {
		t.Errorf("the same again: %+v, %v", r, err)
	}
	var fault *admin.Error
	for code, req := range map[string]admin.SwitchoverRequest{
		admin.CodeRefused + "1": {To: "c", At: at}, admin.CodeRefused + "2": {To: "b", At: at.Add(time.Minute)},
		admin.CodeUsage + "1": {To: "x", At: at}, admin.CodeUsage + "2": {To: "a", At: at}, admin.CodeUsage + "3": {At: at.Add(-2 * time.Hour)}, admin.CodeUsage + "4": {At: at.Add(switchover.MaxSchedule)},
	} {
		if r, err := a.switchover(req); !errors.As(err, &fault) || fault.Code != code[:len(code)-1] {
			t.Errorf("%+v: %+v, %v; want %s", req, r, err, code[:len(code)-1])
		}
	}
	if r, err := b.switchover(admin.SwitchoverRequest{Cancel: true}); err != nil || r.Scheduled == nil || r.Scheduled.To != "b" {
		t.Errorf("cancel: %+v, %v", r, err)
	}
	if r, err := a.switchover(admin.SwitchoverRequest{Cancel: true}); err != nil || r.Scheduled != nil {
		t.Errorf("cancel again: %+v, %v", r, err)
	}
	c.stop("a")
	c.start("a")
	if s := c.nodes["a"].group.Schedule.Get(); s != nil {
		t.Errorf("a restart brought it back: %+v", s)
	}
	c.promote("a")
	// A switchover to the current active is also a no-op.
	epoch := c.nodes["a"].epoch()
	if r, err := c.nodes["a"].switchover(admin.SwitchoverRequest{To: "a"}); err != nil || !r.Already || uint64(r.Epoch) != epoch || c.nodes["a"].epoch() != epoch {
		t.Errorf("switchover to the active: %+v, %v", r, err)
	}
}

// A schedule is dropped if the active changes or its time passes while the node is down, so that no
// switchover happens unexpectedly.
func TestScheduleBecomesVoid(t *testing.T) { bubble.Test(t, testScheduleBecomesVoid) }
func testScheduleBecomesVoid(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.nodes["a"]
	a.mustSchedule(t, admin.SwitchoverRequest{To: "c", At: time.Now().Add(time.Hour)})
	before := a.events.LastSeq()
	c.promote("b")
	if why := a.outcome(before); !strings.Contains(why, "b holds epoch") {
		t.Fatal(why)
	}
	c.waitSettled("b")
	b := c.nodes["b"]
	c.stop("b")
	text, err := json.Marshal(admin.ScheduledSwitchover{At: time.Now().Add(-2 * switchover.ScheduleGrace), To: "c"})
	if err == nil {
		err = durable.ReplaceFile(b.o.FS, b.file(switchover.ScheduleFile), text)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.start("b")
	b = c.nodes["b"]
	if why := b.outcome(0); !strings.Contains(why, "late") {
		t.Fatal(why)
	}
	if fileExists(t, b.o.FS, b.file(switchover.ScheduleFile)) {
		t.Fatal("a plan that is off is still on disk")
	}
}
