package sharding

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
	"repld/test/support/bubble"
	"repld/wal"
)

// directoryWith returns the directory of a, to which the other members of g1, b and c, have
// answered: each with its report, or else that it has no copy.
func directoryWith(reports ...*report) *Directory {
	options := twoGroupOptions("a")
	options.Groups[0].First = []string{"a", "b", "c"}
	d := NewDirectory(options)
	d.setListening()
	d.setWaiting("g1", true)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, node := range []string{"b", "c"} {
		blank := report{GroupPlacement: admin.GroupPlacement{Group: "g1", State: admin.SlotsUnclaimed}}
		d.mu.polled[Endpoint{node, node}] = pollResult{Version: 1, Replaced: replacedHistories{}, Groups: map[string]report{"g1": blank}}
	}
	for _, r := range reports {
		d.mu.polled[Endpoint{r.Active, r.Active}].Groups["g1"] = *r
	}
	d.rebuildLocked()
	return d
}

// standbyReport returns the report of a node that has a copy of g1, and no active.
func standbyReport(node, history string) *report {
	r := historyReport(history, 2, "a", "b", "c")
	r.Active, r.Open = node, false
	return r
}

// unappliedReport is like standbyReport, but the node has not applied the slot record.
func unappliedReport(node, history string) *report {
	r := standbyReport(node, history)
	r.State, r.Unapplied = admin.SlotsUnclaimed, true
	return r
}

// R23: a log counts as data before it is applied, also if another node has the best report.
func TestUnappliedLogIsData(t *testing.T) {
	empty := historyReport("EMPTY", 1, "b")
	empty.State = admin.SlotsUnclaimed
	d := directoryWith(empty, unappliedReport("c", "OLD"))
	if g := d.Placement().Groups[0]; !g.Unapplied || g.Active != "b" {
		t.Errorf("the placement is %+v", g)
	}
	if v := d.judge("g1", "NEW", shardrestore.Record{Replaces: []string{"OLD"}}); fmt.Sprint(v.hasData) != "[c]" {
		t.Errorf("a restored copy is refused because of %v, want c", v.hasData)
	}
	if err := d.MarkReplaced("g1", "OLD"); err != nil || d.Placement().Groups[0].Unapplied {
		t.Errorf("the log of a replaced history counts (%v)", err)
	}
}

// R23: a copy from a stopped node displaces no history without consent, whichever history its
// archive belongs to.
func TestAdmitCopy(t *testing.T) { bubble.Test(t, testAdmitCopy) }
func testAdmitCopy(t *testing.T) {
	const opened, refused, waits = "<nil>", "was still running", "c may still have data"
	plain := &shardrestore.Record{Replaces: []string{"OLD"}}
	forced := &shardrestore.Record{Replaces: []string{"OLD"}, Forced: true}
	live, old := standbyReport("b", "LIVE"), standbyReport("b", "OLD")
	for name, tc := range map[string]struct {
		record   *shardrestore.Record
		reports  []*report
		replaced string // by an earlier restore
		want     string
	}{
		"no restore":                     {nil, []*report{live}, "", opened},
		"all copies are lost":            {plain, nil, "", opened},
		"the archived history":           {plain, []*report{old}, "", refused},
		"the archived history, forced":   {forced, []*report{old}, "", opened},
		"a former member returns":        {plain, []*report{old}, "OLD", opened},
		"its own history":                {plain, []*report{standbyReport("b", "NEW"), standbyReport("c", "NEW")}, "", opened},
		"another history":                {plain, []*report{live}, "", refused},
		"another history, forced":        {forced, []*report{live}, "", refused},
		"the history of another restore": {plain, []*report{live}, "OLD", refused},
		"an archive without a history":   {new(shardrestore.Record), []*report{live}, "", refused},
		"another unapplied log":          {plain, []*report{unappliedReport("c", "LIVE")}, "", waits},
		"another unapplied log, forced":  {forced, []*report{unappliedReport("c", "LIVE")}, "", opened},
	} {
		d, dir := directoryWith(tc.reports...), t.TempDir()
		err := d.MarkReplaced("g1", tc.replaced)
		if err == nil && tc.record != nil {
			err = shardrestore.WriteRecord(vfs.Default, dir, *tc.record)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := d.AdmitCopy(t.Context(), "g1", dir, "NEW", nil); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %s", name, err, tc.want)
		}
		if got, want := d.IsReplaced("g1", "OLD"), tc.replaced != "" || tc.record != nil && tc.want == opened; got != want {
			t.Errorf("%s: OLD is replaced: %t", name, got)
		}

		// After a restart, an admission and a refusal hold whatever the other nodes report.
		restarted, want := directoryWith(), tc.want
		if tc.want == opened {
			restarted = directoryWith(live)
		} else if tc.want == waits {
			want = opened
		}
		if err := restarted.AdmitCopy(t.Context(), "g1", dir, "NEW", nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s, after a restart: got %v, want %s", name, err, want)
		}
	}
}

// addCaller lets a node that to does not poll call it, after prepare has set that node up. It stops
// calling when ctx ends.
func addCaller(ctx context.Context, to *Directory, node string, prepare func(*Directory)) {
	from := NewDirectory(twoGroupOptions(node))
	prepare(from)
	from.transport(to.o.Self).RegisterProtocol("http", directPoll{from, to})
	go from.poll(ctx, to.o.Self)
}

// R23: the same evidence decides about a copy from a stopped node and one from a running node.
func TestAdmission(t *testing.T) {
	const admitted, hasData, unproven = "admitted", "has data", "unproven"
	type setup func(context.Context, *Directory)
	holds := func(r *report) func(*Directory) { return func(d *Directory) { d.setLocal("g1", r) } }
	calls := func(node string, prepare func(*Directory)) setup {
		return func(ctx context.Context, d *Directory) { addCaller(ctx, d, node, prepare) }
	}
	answers := func(node string, result pollResult) setup {
		return func(_ context.Context, d *Directory) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.mu.polled[Endpoint{node, node}] = result
		}
	}
	reports := func(r *report) setup {
		return answers(r.Active, pollResult{Version: 1, Groups: map[string]report{"g1": *r}})
	}
	both := func(first, second setup) setup {
		return func(ctx context.Context, d *Directory) { first(ctx, d); second(ctx, d) }
	}
	after := func(delay time.Duration, s setup) setup {
		return func(ctx context.Context, d *Directory) { time.AfterFunc(delay, func() { s(ctx, d) }) }
	}
	silent, opening := pollResult{err: context.DeadlineExceeded}, pollResult{Version: 1, Replaced: replacedHistories{}}
	moved, serving := memberCache{"g1": {{Node: "a"}, {Node: "d"}}}, holds(historyReport("OLD", 2, "d", "e"))
	before := memberCache{"g1": {{Node: "a"}, {Node: "b"}, {Node: "c"}}}
	waitsWith := func(history string) func(*Directory) {
		return func(d *Directory) { d.SetStoredCopy("g1", true, history); d.setWaiting("g1", true) }
	}
	remembers := func(d *Directory) { d.mu.confirmed = moved }
	replaces := func(_ context.Context, d *Directory) { _ = d.MarkReplaced("g1", "OLD") }
	for name, tc := range map[string]struct {
		setup         setup
		plain, forced string
	}{
		"all copies are lost":         {func(context.Context, *Directory) {}, admitted, admitted},
		"a member waits to join":      {both(answers("c", opening), calls("c", func(d *Directory) { d.setWaiting("g1", true) })), admitted, admitted},
		"a member has data":           {reports(standbyReport("c", "OLD")), hasData, admitted},
		"a member has other data":     {reports(standbyReport("c", "LIVE")), hasData, hasData},
		"a member has not applied":    {reports(unappliedReport("c", "OLD")), hasData, admitted},
		"one member is silent":        {answers("c", silent), unproven, admitted},
		"a member has not opened":     {answers("c", opening), unproven, admitted},
		"nor has one of 0.3.0":        {answers("c", pollResult{Version: 1}), unproven, admitted},
		"a member opens slowly":       {both(answers("c", opening), after(10*time.Second, reports(standbyReport("c", "OLD")))), hasData, admitted},
		"no list, and a silent node":  {answers("x", silent), unproven, admitted},
		"an old list, a silent node":  {both(answers("y", pollResult{Version: 1, Members: before}), answers("x", silent)), unproven, admitted},
		"a member waits with data":    {both(answers("c", opening), calls("c", waitsWith("OLD"))), unproven, admitted},
		"and without a history":       {both(answers("c", opening), calls("c", waitsWith(""))), unproven, admitted},
		"a node remembers a move":     {answers("x", pollResult{Version: 1, Members: moved}), unproven, admitted},
		"a caller remembers a move":   {calls("x", remembers), unproven, admitted},
		"a caller has data":           {calls("d", serving), hasData, admitted},
		"a caller calls late":         {after(pollTimeout, calls("d", serving)), hasData, admitted},
		"a caller has other data":     {calls("d", holds(standbyReport("d", "LIVE"))), hasData, hasData},
		"a caller has not applied":    {calls("d", holds(unappliedReport("d", "OLD"))), hasData, admitted},
		"a caller has not opened":     {calls("d", func(d *Directory) { d.SetStoredCopy("g1", true, "OLD") }), unproven, admitted},
		"a caller has replaced data":  {both(replaces, calls("d", holds(standbyReport("d", "OLD")))), admitted, admitted},
		"a caller has never had data": {calls("d", func(*Directory) {}), admitted, admitted},
		"a caller has become silent": {func(ctx context.Context, d *Directory) {
			ctx, cancel := context.WithCancel(ctx)
			addCaller(ctx, d, "d", holds(standbyReport("d", "OLD")))
			time.Sleep(time.Millisecond)
			cancel()
		}, unproven, admitted},
		"a caller of 0.3.0 serves": {func(_ context.Context, d *Directory) {
			copies, _ := d.decodeCopies(map[string][]string{"serving": {"g1"}})
			d.mu.callers["d"] = caller{at: time.Now().Add(callerWindow), copies: copies}
		}, hasData, hasData},
	} {
		for path, admit := range map[string]func(context.Context, *Directory, shardrestore.Record) error{
			"stopped": func(ctx context.Context, d *Directory, r shardrestore.Record) error {
				return d.checkStopped(ctx, "g1", "NEW", r)
			},
			"running": func(ctx context.Context, d *Directory, r shardrestore.Record) error {
				_, err := d.AdmitRestore(ctx, "g1", r)
				return err
			},
		} {
			for forced, want := range map[bool]string{false: tc.plain, true: tc.forced} {
				t.Run(fmt.Sprintf("%s/%s/forced=%t", name, path, forced), func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) {
						d := directoryWith()
						tc.setup(t.Context(), d)
						err := admit(t.Context(), d, shardrestore.Record{Replaces: []string{"OLD"}, Forced: forced})
						got := fmt.Sprint(err)
						switch {
						case err == nil:
							got = admitted
						case errors.Is(err, ErrStillRunning), strings.Contains(got, "has data on"):
							got = hasData
						case strings.Contains(got, "may still have data") && strings.Contains(got, "--force"):
							got = unproven
						}
						if got != want {
							t.Errorf("got %s, want %s", got, want)
						}
					})
				})
			}
		}
	}
}

// R26: a copy from a stopped node hides no writes that were archived after the restore.
func TestAdmitCopyAfterArchiveHasGrown(t *testing.T) {
	bubble.Test(t, testAdmitCopyAfterArchiveHasGrown)
}
func testAdmitCopyAfterArchiveHasGrown(t *testing.T) {
	restored, later := wal.Position{Epoch: 1, LSN: 7}, wal.Position{Epoch: 1, LSN: 8}
	for _, tc := range []struct {
		end     wal.Position
		failure error
		forced  bool
		want    error
	}{
		{end: restored},
		{end: later, want: ErrStillRunning},
		{end: later, forced: true},
		{failure: os.ErrPermission, want: os.ErrPermission},
	} {
		dir := t.TempDir()
		if err := shardrestore.WriteRecord(vfs.Default, dir, shardrestore.Record{Forced: tc.forced, ArchiveEnd: restored}); err != nil {
			t.Fatal(err)
		}
		archiveEnd := func(context.Context) (wal.Position, error) { return tc.end, tc.failure }
		if err := directoryWith().AdmitCopy(t.Context(), "g1", dir, "NEW", archiveEnd); !errors.Is(err, tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestRestoreReplacesEmptyHistory(t *testing.T) { bubble.Test(t, testRestoreReplacesEmptyHistory) }
func testRestoreReplacesEmptyHistory(t *testing.T) {
	blank := historyReport("EMPTY", 1, "b")
	blank.State = admin.SlotsUnclaimed
	if empty, err := directoryWith(blank).AdmitRestore(t.Context(), "g1", shardrestore.Record{}); fmt.Sprint(empty, err) != "[EMPTY] <nil>" {
		t.Errorf("got %v, %v", empty, err)
	}
}

// A refused copy stays until it is moved away, or a later restore waits for its node.
func TestRefusedCopyGivesWay(t *testing.T) { bubble.Test(t, testRefusedCopyGivesWay) }
func testRefusedCopyGivesWay(t *testing.T) {
	restored := historyReport("LATER", 3, "b")
	restored.State = admin.SlotsRestoring
	for want, change := range map[error]func(d *Directory, dir string) error{
		nil: func(_ *Directory, dir string) error { return os.RemoveAll(dir) },
		ErrReplaced: func(d *Directory, _ string) error {
			receiveReport(d, restored)
			return d.MarkReplaced("g1", "OLD")
		},
	} {
		d, dir := directoryWith(historyReport("OLD", 2, "b", "a")), t.TempDir()
		if err := shardrestore.WriteRecord(vfs.Default, dir, shardrestore.Record{Replaces: []string{"OLD"}}); err != nil {
			t.Fatal(err)
		}
		await := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			d.AwaitRefusedCopy(ctx, "g1", dir)
			return ctx.Err()
		}
		if err := d.AdmitCopy(t.Context(), "g1", dir, "NEW", nil); !errors.Is(err, ErrStillRunning) || await() == nil {
			t.Fatalf("the copy does not stay refused: %v", err)
		}
		if err := errors.Join(change(d, dir), await()); err != nil {
			t.Fatal(err)
		}
		if err := d.AdmitCopy(t.Context(), "g1", dir, "NEW", nil); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
