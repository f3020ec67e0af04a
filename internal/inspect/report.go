package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"repld/internal/kv"
	"repld/wal"
)

// Verdicts of a check.
const (
	VerdictOK      = "ok"
	VerdictDamaged = "DAMAGED"
	VerdictUnknown = "unknown" // could not be checked
	VerdictSkipped = "skipped" // does not apply here
)

// Check is the result of one verification step.
type Check struct {
	What    string `json:"what"`
	Verdict string `json:"verdict"`
	Detail  string `json:"detail"`
}

// Report is what verifying a directory or an archive found.
type Report struct {
	Dir    string        `json:"dir"`
	OK     bool          `json:"ok"`
	Groups []GroupReport `json:"groups"`
}

// GroupReport holds the checks of one group, or of one copy of its state.
type GroupReport struct {
	Group  string       `json:"group"`
	Log    wal.Position `json:"log_end"`
	Start  wal.Position `json:"log_start"`
	State  wal.Position `json:"state"`
	Checks []Check      `json:"checks"`
}

func (g *GroupReport) addCheck(what, verdict, format string, args ...any) {
	g.Checks = append(g.Checks, Check{What: what, Verdict: verdict, Detail: fmt.Sprintf(format, args...)})
}

// fault records err as damage, or as unknown if it means that the check could not run.
func (g *GroupReport) fault(what string, err error) {
	verdict := VerdictDamaged
	if errors.Is(err, kv.ErrInUse) || errors.Is(err, fs.ErrPermission) || errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded) {
		verdict = VerdictUnknown
	}
	g.addCheck(what, verdict, "%v", err)
}

// newReport returns the report on a directory or an archive.
func newReport(dir string, groups ...GroupReport) Report {
	r := Report{Dir: dir, Groups: groups}
	r.OK = r.Verdict() == VerdictOK
	return r
}

// Verdict sums up all checks. Damage takes precedence over a check that could not run.
func (r Report) Verdict() string {
	verdict := VerdictOK
	for _, g := range r.Groups {
		for _, c := range g.Checks {
			switch c.Verdict {
			case VerdictDamaged:
				return VerdictDamaged
			case VerdictUnknown:
				verdict = VerdictUnknown
			}
		}
	}
	return verdict
}
