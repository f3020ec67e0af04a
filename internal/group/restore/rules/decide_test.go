package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/failover"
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
			Epoch: 3, Scanned: true,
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

	"stopped":        func(f *Facts, _ *Machine) { f.Stopped = true },
	"written":        func(_ *Facts, c *Machine) { c.Copies[0].Uncovered = true },
	"archived-write": func(f *Facts, _ *Machine) { f.Archive.Uncovered = true },
	"0.5.0":          func(_ *Facts, c *Machine) { c.Scanned = false },
	"split":          func(_ *Facts, c *Machine) { c.Archived = wal.Position{Epoch: 3, LSN: 11} },
	"trimmed":        func(_ *Facts, c *Machine) { c.Copies[0].Start.LSN = 12 },
	"unsealed":       func(f *Facts, _ *Machine) { f.Attempt = "" },
	"foreign":        func(f *Facts, _ *Machine) { f.OwnArchive = false },
	"take-over":      func(f *Facts, _ *Machine) { f.TakeOver = true },
	"unlisted":       func(f *Facts, _ *Machine) { f.Takeover.Unknown = true },
	"writer-runs":    func(f *Facts, _ *Machine) { f.Takeover.Others = []Writer{{"c", Running}} },
	"writer-silent":  func(f *Facts, _ *Machine) { f.Takeover.Others = []Writer{{"c", Silent}} },
	"writer-stopped": func(f *Facts, _ *Machine) { f.Takeover.Others = []Writer{{"c", Stopped}} },
	"grown": func(f *Facts, _ *Machine) {
		f.Seen = map[string]wal.Position{old: {Epoch: 3, LSN: 9}}
		f.Archive = Archive{Histories: []string{old}, End: f.End}
	},
	"all-blank": func(f *Facts, _ *Machine) {
		for i := range f.Machines {
			f.Machines[i].Copies = nil
		}
	},
	"unsharded": func(f *Facts, _ *Machine) {
		f.Unsharded = true
		f.Configured = failover.Roster{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	},
	"pair":  func(f *Facts, _ *Machine) { f.Configured[1].Witness = true },
	"alone": func(f *Facts, _ *Machine) { f.Alone = true },
	"fixed": func(f *Facts, _ *Machine) { f.FixedMembers = true },
	"removed": func(f *Facts, _ *Machine) {
		f.Machines[1].Membership = Membership{Epoch: 3, Left: []string{"c"}}
	},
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

		"stopped":                          lossless,
		"written to-lsn force":             lossless,
		"stopped written to-lsn force":     ReasonOutdated,
		"stopped written d-down":           ReasonOutdated,
		"stopped archived-write force":     ReasonOutdated,
		"stopped ahead 0.5.0 to-lsn force": ReasonOutdated,
		"stopped no-archive to-lsn force":  ReasonNoArchive,
		"split":                            ReasonIncomplete,
		"unsealed ahead":                   lossless,
		"unsealed ahead trimmed":           ReasonIncomplete,

		"writer-stopped":               lossless,
		"writer-silent force":          ReasonArchiveInUse,
		"writer-silent give-up":        lossless,
		"writer-runs give-up force":    ReasonArchiveInUse,
		"writer-runs stopped":          ReasonArchiveInUse,
		"writer-runs take-over":        lossless,
		"unlisted grown":               lossless,
		"all-blank":                    lossless,
		"all-blank grown force":        ReasonArchiveInUse,
		"all-blank unlisted force":     ReasonArchiveInUse,
		"all-blank unlisted take-over": lossless,

		"unsharded down shown force":           ReasonNotSealed,
		"unsharded old-release witness":        ReasonNotSealed,
		"unsharded down give-up":               withoutC,
		"unsharded down removed":               lossless,
		"unsharded down give-up fixed":         ReasonNotSealed,
		"unsharded down give-up stopped":       ReasonNotSealed,
		"unsharded down give-up fixed stopped": withoutC,
		"unsharded down give-up pair":          ReasonMembers,
		"unsharded down give-up pair alone":    withoutC,
		"unsharded all-blank foreign":          "epoch 1003 replaces [] gives up 0 []",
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
