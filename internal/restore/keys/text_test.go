package keys

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/cmdline"
)

func finishedKeyRestore(before string, groups ...*Group) *Run {
	typed := func(...string) cmdline.Line { return cmdline.Line{"restore"} }
	r := New(Options{
		Now: time.Now, Typed: typed, WithTime: func(string, ...string) cmdline.Line { return typed() },
	})
	r.Result.Groups = groups
	r.o.Before = before
	for _, g := range groups {
		g.Base, g.Done = "checkpoint", true
		g.takeNames()
	}
	return r
}

func (r *Run) text() string {
	var out strings.Builder
	r.WriteText(&out)
	return out.String()
}

// R37: the exit code is 0 only if the mistake is undone.
func TestExitCodeOfKeyRestore(t *testing.T) {
	type (
		result = admin.RestoreKeysResult
		counts = admin.KeyCounts
	)
	for want, results := range map[bool][]result{
		true: {
			{KeyCounts: counts{Same: 1}},
			{KeyCounts: counts{Restored: 1, Unrelated: 1, Expired: 1, Created: 1}, Back: 1},
			{KeyCounts: counts{Returned: 1, Expired: 1}, Back: 1},
		},
		false: {
			{},
			{KeyCounts: counts{Same: 800, Expired: 200}},
			{KeyCounts: counts{Differs: 1}},
			{KeyCounts: counts{Written: 1}},
			{KeyCounts: counts{Deleted: 1}},
			{KeyCounts: counts{Emptied: 1}},
			{KeyCounts: counts{Restored: 1, Outdated: 1}},
			{KeyCounts: counts{Restored: 1, Missed: 1}},
			{KeyCounts: counts{Restored: 1, Shrunk: 1}},
			{KeyCounts: counts{Restored: 1}, OtherFlush: true},
			{KeyCounts: counts{Restored: 1}, UnreadFrom: 7},
			{KeyCounts: counts{Restored: 1}, Unnoted: true},
		},
	} {
		for _, result := range results {
			if got := finishedKeyRestore("CLEAR", &Group{RestoreKeysResult: result}).Succeeded(); got != want {
				t.Errorf("%+v succeeds: %t", result, got)
			}
		}
	}
}

func TestQueuesAreNamedBeforeOtherKeys(t *testing.T) {
	for _, isText := range []bool{true, false} {
		g := new(Group)
		for _, typ := range []string{"string", "hash"} {
			for i := range 400 {
				g.names.add([]admin.ListedKey{{Name: fmt.Sprint(typ, i), Type: typ, Verdict: admin.KeyDiffers}}, isText)
			}
		}
		g.names.add([]admin.ListedKey{{Name: "jobs", Type: "list", Verdict: admin.KeyDeleted}}, isText)
		g.Differs, g.Deleted = 800, 1
		text := finishedKeyRestore("CLEAR", g).text()
		if g.Listed[0].Name != "jobs" || g.Listed[1].Name != "hash0" || (len(g.Listed) == 801) == isText {
			t.Errorf("%d keys are listed, beginning with %+v", len(g.Listed), g.Listed[:2])
		}
		if !strings.Contains(text, `"jobs"`) || !strings.Contains(text, "751 more") {
			t.Error(text)
		}
	}
}

// R36: doubts about the ends of a mistake are shown, and no other target is suggested.
func TestRangeOfMistakeIsQuestioned(t *testing.T) {
	burst := func(first, last int64) admin.Burst {
		return admin.Burst{First: time.Unix(first, 0), Last: time.Unix(last, 0), Records: 1}
	}
	for want, target := range map[string]admin.KeyTarget{
		"MIDST OF A SERIES":       {Mistake: burst(100, 101), Earlier: []admin.Burst{burst(90, 96)}},
		"before the range":        {Mistake: burst(100, 101), Earlier: []admin.Burst{burst(90, 94)}},
		"go on after the end":     {Mistake: burst(100, 101), Later: 1},
		"go on for over a minute": {Mistake: burst(100, 161)},
	} {
		g := &Group{Target: target}
		g.Restored = 1
		r := finishedKeyRestore("DEL *", g)
		text := r.text()
		if !strings.Contains(text, want) || strings.Contains(text, "WARNING") == (want == "before the range") {
			t.Errorf("want %q in:\n%s", want, text)
		}
		if got := r.requestOf(g).RefuseCreated; got != strings.Contains(want, "over a") {
			t.Errorf("%s: created keys are refused: %t", want, got)
		}
	}
}

func groupWithMistake(name string, counts admin.KeyCounts) *Group {
	at := time.Unix(1000, 0)
	g := &Group{Group: name}
	g.Target = admin.KeyTarget{LSN: 7, Mistake: admin.Burst{First: at, Last: at, LastLSN: 8, Records: 1}}
	g.KeyCounts = counts
	return g
}

// R37: a printed command covers each group and earlier match that makes this one exit with 3.
func TestCommandsKeepWhatIsIncomplete(t *testing.T) {
	left := groupWithMistake("left", admin.KeyCounts{})
	left.Target.Earlier = []admin.Burst{{First: time.Unix(100, 0)}}
	r := finishedKeyRestore("CLEAR", groupWithMistake("whole", admin.KeyCounts{Restored: 1}),
		groupWithMistake("differs", admin.KeyCounts{Differs: 1}), left)
	r.severalGroups, left.Done = true, false
	r.addTooOld(groupWithMistake("old", admin.KeyCounts{}), errors.New("too old"))
	text := r.explainInterruption(errors.New("interrupted")).Error()
	for _, want := range []string{"--resume differs=", ",left=0-", ",old=0-", "old=7", "old=8", "--since 1970-01-01T00:01:40Z"} {
		if !strings.Contains(text, want) || strings.Contains(text, "whole=0-") {
			t.Errorf("want %q, and not the finished group, in: %s", want, text)
		}
	}
}

// R37: --routine is offered only if it would excuse something.
func TestRoutineIsOfferedIfItHelps(t *testing.T) {
	g := groupWithMistake("g", admin.KeyCounts{Restored: 1, Outdated: 1})
	r := finishedKeyRestore("DEL *", g)
	r.o.Plan = true
	if text := r.text(); strings.Contains(text, "--routine") {
		t.Error(text)
	}
	if g.MayBeRoutine = 1; !strings.Contains(r.text(), "add --routine") {
		t.Error(r.text())
	}
}

// R37: a command has a target with what its keys lack, and no pattern that matches another key.
func TestCommandsForEarlierValues(t *testing.T) {
	g := groupWithMistake("g", admin.KeyCounts{})
	g.names.add([]admin.ListedKey{
		{Name: "late", Verdict: admin.KeyShrunk, FirstLSN: 6, LSN: 9},
		{Name: `a*\\`, Verdict: admin.KeyMissed, LSN: 5},
		{Name: `a\xff`, Verdict: admin.KeyMissed, LSN: 5},
		{Name: "next", Verdict: admin.KeyShrunk, FirstLSN: 5, LSN: 7},
		{Name: "long", Truncated: true, Verdict: admin.KeyShrunk, FirstLSN: 5, LSN: 7},
		{Name: "other", Database: 1, Verdict: admin.KeyShrunk, LSN: 9},
	}, true)
	got := strings.Join(finishedKeyRestore("DEL *", g).earlierCommands(), "\n")
	want := `restore --keys 'a\*\\' --keys next --db 0 --to-lsn 5 --replace --plan
restore --keys late --db 0 --to-lsn 9 --replace --plan
restore --keys other --db 1 --to-lsn 9 --replace --plan`
	if got != want {
		t.Errorf("got:\n%s", got)
	}
}
