package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

func finishedKeyRestore(before string, groups ...*keyGroup) *keyRestore {
	r := &keyRestore{
		app:             &app{now: time.Now},
		restoreCommands: restoreCommands{cmd: &cobra.Command{Use: "restore"}},
		result:          keyRestoreResult{Groups: groups},
	}
	r.o.Before = before
	for _, g := range groups {
		g.Base, g.Done = "checkpoint", true
		g.takeNames()
	}
	return r
}

func (r *keyRestore) text() string {
	var out strings.Builder
	r.write(&out)
	return out.String()
}

// R37: the exit code is 0 only if the mistake is undone.
func TestExitCodeOfKeyRestore(t *testing.T) {
	type (
		result = admin.RestoreKeysResult
		counts = admin.KeyCounts
	)
	for want, results := range map[int][]result{
		exitOK: {
			{KeyCounts: counts{Same: 1}},
			{KeyCounts: counts{Restored: 1, Unrelated: 1, Expired: 1, Created: 1}, Back: 1},
			{KeyCounts: counts{Returned: 1, Expired: 1}, Back: 1},
		},
		exitDegraded: {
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
		},
	} {
		for _, result := range results {
			if got := finishedKeyRestore("CLEAR", &keyGroup{RestoreKeysResult: result}).exitCode(); got != want {
				t.Errorf("%+v exits with %d", result, got)
			}
		}
	}
}

func TestQueuesAreNamedBeforeOtherKeys(t *testing.T) {
	for _, isText := range []bool{true, false} {
		g := new(keyGroup)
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
		g := &keyGroup{Target: target}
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

func groupWithMistake(name string, counts admin.KeyCounts) *keyGroup {
	at := time.Unix(1000, 0)
	g := &keyGroup{Group: name}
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

// R37: --routine is offered only if it would excuse something, and a plan says what it cannot see.
func TestPlanNamesItsLimits(t *testing.T) {
	g := groupWithMistake("g", admin.KeyCounts{Restored: 1, Outdated: 1})
	r := finishedKeyRestore("DEL *", g)
	r.o.Plan = true
	if text := r.text(); strings.Contains(text, "--routine") || !strings.Contains(text, cannotTell) {
		t.Error(text)
	}
	if g.MayBeRoutine = 1; !strings.Contains(r.text(), "add --routine") {
		t.Error(r.text())
	}
}
