package sharding

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"testing"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
)

// twoGroupOptions returns the options of a node in a cluster that began on the nodes a and b.
func twoGroupOptions(node string) Options {
	low := slots.NewSet(slots.Range{Last: 99})
	return Options{
		Self: Endpoint{node, node}, Seeds: []Endpoint{{"a", "a"}, {"b", "b"}},
		Groups: []Assignment{{Group: "g1", Slots: low}, {Group: "g2", Slots: slots.All().Without(low)}},
		Logger: slog.New(slog.DiscardHandler),
		Dial:   func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
	}
}

// activeReport returns the report of the first member, which is the active.
func activeReport(group string, state admin.SlotState, members ...string) *report {
	r := new(report)
	r.Group, r.State, r.Active, r.Open = group, state, members[0], true
	for _, node := range members {
		r.Members = append(r.Members, admin.GroupMember{Node: node, Addr: node, Stage: admin.StageMember})
	}
	return r
}

func receiveReport(d *Directory, r *report) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.polled[Endpoint{r.Active, r.Active}] = pollResult{Groups: map[string]report{r.Group: *r}}
	d.rebuildLocked()
}

// After a restart, a former member may answer before the current ones.
func TestMovedGroupIsNotForgotten(t *testing.T) {
	stale := activeReport("g1", admin.SlotsServing, "a", "b")
	stale.Open = false
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, former := range map[string]*report{
		"old copy": stale, "empty volume": activeReport("g1", admin.SlotsUnclaimed, "a", "b"),
	} {
		o := twoGroupOptions("b")
		o.CacheFile = filepath.Join(t.TempDir(), "directory.json")
		expect := func(r *report, node string, want bool) {
			t.Helper()
			d := NewDirectory(o)
			receiveReport(d, r)
			d.updateCache(ended)
			if all, _ := d.dataNodes(); slices.Contains(all, Endpoint{node, node}) != want {
				t.Errorf("%s: polls %v; want %s among them: %v", name, all, node, want)
			}
		}
		expect(activeReport("g1", admin.SlotsServing, "d", "e"), "d", true)
		expect(former, "d", true)
		expect(former, "e", true)
		expect(activeReport("g1", admin.SlotsServing, "e", "f"), "d", false)
	}
}

// Empty former members must neither claim the slots nor offer to give the keys up.
func TestMovedGroupIsNotClaimedAgain(t *testing.T) {
	for _, other := range []admin.SlotState{admin.SlotsUnclaimed, admin.SlotsServing} {
		a := NewDirectory(twoGroupOptions("a"))
		a.setLocal("g1", activeReport("g1", other, "a", "b"))
		a.setLocal("g2", activeReport("g2", admin.SlotsUnclaimed, "a", "b"))
		receiveReport(a, activeReport("g2", admin.SlotsServing, "d", "e"))
		if err := mayAdvance("g2", admin.SlotsUnclaimed, a.Placement().Groups); err == nil || errors.Is(err, errDataLost) {
			t.Errorf("g1 is %s, and g2 serves on d: got %v", other, err)
		}
	}
}

// directPoll delivers the polls of one Directory to another.
type directPoll struct{ from, to *Directory }

func (p directPoll) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	p.to.serveReports(w, r.WithContext(context.WithValue(r.Context(), helloKey{}, p.from.hello)))
	return w.Result(), nil
}

// First members that have lost their volumes know an added node only from its polls.
func TestMovedGroupPreventsNewCluster(t *testing.T) {
	a, d := NewDirectory(twoGroupOptions("a")), NewDirectory(twoGroupOptions("d"))
	d.Transport(a.o.Self).(*http.Transport).RegisterProtocol("http", directPoll{d, a})
	groups := []string{"g1", "g2"}
	for _, name := range groups {
		a.setLocal(name, activeReport(name, admin.SlotsUnclaimed, "a", "b"))
	}
	for _, moved := range []*report{nil, activeReport("g2", admin.SlotsServing, "d", "e")} {
		d.setLocal("g2", moved)
		if err := d.fetchReports(t.Context(), a.o.Self, 0).err; err != nil {
			t.Fatal(err)
		}
		for _, name := range groups {
			if err := mayAdvance(name, admin.SlotsUnclaimed, a.Placement().Groups); (err == nil) != (moved == nil) {
				t.Errorf("d has data: %v; claim of %s: %v", moved != nil, name, err)
			}
		}
	}
}
