package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/wal"
)

// sealedFacts describes a restore to the end, whose copy has all ten records of a, b and c.
func sealedFacts() *Facts {
	f := &Facts{Group: "g1", Coordinator: "a", History: "NEW", Attempt: "1"}
	f.End = wal.Position{Epoch: 3, LSN: 10}
	f.Source = []string{old}
	f.OwnArchive = true
	for _, name := range names {
		f.Machines = append(f.Machines, Machine{Node: name, Contact: Answered, Answer: Answer{
			Epoch:   3,
			Copies:  []Copy{{History: old, HasData: true, End: f.End}},
			Members: []admin.GroupMember{{Node: "a"}, {Node: "b"}, {Node: "c"}},
		}})
	}
	return f
}

// changes are the words of the situations in TestDecide. The machine is c.
var changes = map[string]func(*Facts, *Machine){
	"force":      func(f *Facts, _ *Machine) { f.Force = true },
	"to-lsn":     func(f *Facts, _ *Machine) { f.ToLSN = 10 },
	"to-time":    func(f *Facts, _ *Machine) { f.ToTime = time.Unix(1, 0) },
	"named":      func(f *Facts, _ *Machine) { f.NamedArchive = true },
	"give-up":    func(f *Facts, _ *Machine) { f.GiveUp = []string{"c"} },
	"shown":      func(f *Facts, _ *Machine) { f.Unreachable = []string{"c"} },
	"expected":   func(f *Facts, _ *Machine) { f.Expected = []string{"OTHER"} },
	"previewed":  func(f *Facts, _ *Machine) { f.Previewed = []string{"OTHER"} },
	"serving":    func(f *Facts, _ *Machine) { f.Machines[1].Serving = true },
	"archived":   func(f *Facts, _ *Machine) { f.Archive.End = wal.Position{Epoch: 3, LSN: 11} },
	"no-archive": func(f *Facts, _ *Machine) { f.Archive.Unreadable = "down" },
	"generation": func(f *Facts, _ *Machine) { f.Archive.Histories = []string{"OTHER"} },
	"rival": func(f *Facts, _ *Machine) {
		f.Machines[1].Seals = []Seal{{Attempt: "2", History: "OTHER", Coordinator: "c"}}
	},
	"running":     func(_ *Facts, c *Machine) { c.Attempts = []string{"2"} },
	"ahead":       func(_ *Facts, c *Machine) { c.Copies[0].End.LSN = 15 },
	"rolled-back": func(_ *Facts, c *Machine) { c.Copies[0].End = wal.Position{Epoch: 4, LSN: 9} },
	"aside":       func(_ *Facts, c *Machine) { c.Copies[0].Aside = "replaced" },
	"other":       func(_ *Facts, c *Machine) { c.Copies[0].History = "OTHER" },
	"empty":       func(_ *Facts, c *Machine) { c.Copies[0].HasData = false },
	"epoch":       func(_ *Facts, c *Machine) { c.Epoch = 7 },
	"unreadable":  func(_ *Facts, c *Machine) { c.Unreadable = "damaged" },
	"down":        func(_ *Facts, c *Machine) { *c = Machine{Node: "c"} },
	"old-release": func(_ *Facts, c *Machine) { *c = Machine{Node: "c", Contact: NotSealed} },
	"witness":     func(_ *Facts, c *Machine) { c.Witness = true },
	"left":        func(_ *Facts, c *Machine) { c.Left = true },
	"blank":       func(_ *Facts, c *Machine) { c.Answer = Answer{} },
	"b-blank":     func(f *Facts, _ *Machine) { f.Machines[1].Answer = Answer{} },
	"d-down":      func(f *Facts, _ *Machine) { f.Machines = append(f.Machines, Machine{Node: "d"}) },
	"d-left":      func(f *Facts, _ *Machine) { f.Machines[3].Left = true },
}

// R23, R31: a restore gives up only what the operator has consented to.
func TestDecide(t *testing.T) {
	const lossless = "epoch 1003 replaces [OLD] gives up 0 []"
	const withoutC = "epoch 1003 replaces [OLD] gives up 0 [c]"
	const withOther = "epoch 1003 replaces [OLD OTHER] gives up 0 []"
	for situation, want := range map[string]string{
		"":                       lossless,
		"epoch":                  "epoch 1007 replaces [OLD] gives up 0 []",
		"serving force":          ReasonServing,
		"serving to-time":        ReasonHasData,
		"ahead force give-up":    ReasonIncomplete,
		"ahead aside force":      ReasonIncomplete,
		"ahead to-time force":    ReasonIncomplete,
		"archived force":         ReasonIncomplete,
		"no-archive force":       ReasonNoArchive,
		"no-archive to-lsn":      lossless,
		"ahead to-lsn":           ReasonHasData,
		"rolled-back to-lsn":     ReasonHasData,
		"ahead to-lsn force":     "epoch 1003 replaces [OLD] gives up 5 []",
		"ahead aside to-lsn":     "epoch 1003 replaces [OLD] gives up 5 []",
		"generation named force": ReasonOtherHistory,

		"other named force":          ReasonOtherHistory,
		"other expected force":       ReasonOtherHistory,
		"other expected named":       ReasonHasData,
		"other expected named force": withOther,
		"other empty":                withOther,

		"down shown":                       ReasonNotSealed,
		"down force":                       ReasonNotSealed,
		"down shown force":                 withoutC,
		"down give-up":                     withoutC,
		"down witness":                     lossless,
		"down shown force to-time":         ReasonNotSealed,
		"down shown force to-time serving": withoutC,
		"old-release shown force":          ReasonNotSealed,
		"old-release give-up":              withoutC,
		"unreadable shown force":           ReasonUnreadable,
		"unreadable give-up":               withoutC,

		"down left":                   ReasonNotSealed,
		"d-down":                      ReasonNotSealed,
		"d-down d-left blank":         lossless,
		"d-down d-left blank b-blank": ReasonNotSealed,

		"rival previewed running give-up": ReasonBusy,
		"rival down give-up":              ReasonBusy,
		"rival previewed blank":           ReasonNotSealed,
		"rival previewed down give-up":    "epoch 1003 replaces [OLD OTHER] gives up 0 [c]",
	} {
		f := sealedFacts()
		for _, word := range strings.Fields(situation) {
			changes[word](f, &f.Machines[2])
		}
		b, err := Decide(*f)
		got := fmt.Sprintf("epoch %d replaces %v gives up %d %v", b.Epoch, b.Replaces, b.Records, b.GivenUp)
		if err != nil {
			got = admin.ReasonOf(err)
		}
		if got != want {
			t.Errorf("%q: got %s (%v), want %s", situation, got, err, want)
		}
	}
}
