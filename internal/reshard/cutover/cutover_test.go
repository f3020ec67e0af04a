package cutover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/reshard/protocol"
)

func TestSteps(t *testing.T) {
	passed := &protocol.Check{State: protocol.CheckPassed, Seconds: 10}
	old := &protocol.Check{State: protocol.CheckPassed, Seconds: 100}
	for name, tc := range map[string]struct {
		check             *protocol.Check
		riskAt, interrupt protocol.Action
		steps, failure    string
	}{
		"recent check":  {check: passed, steps: "status cut-over"},
		"old check":     {check: old, steps: "status check cut-over"},
		"release 0.4.0": {steps: "status cut-over"},
		"risk":          {check: old, riskAt: "status", steps: "status", failure: "--yes"},
		"later risk":    {check: old, riskAt: "check", steps: "status check", failure: "--yes"},
		"Ctrl-C":        {check: old, interrupt: "check", steps: "status check", failure: "stopped"},
		"late Ctrl-C": {
			check: passed, interrupt: "cut-over", steps: "status cut-over status", failure: "stopped",
		},
		"Ctrl-C with 0.4.0": {
			interrupt: "cut-over", steps: "status cut-over status", failure: "may continue",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var steps []string
			control := func(ctx context.Context, req protocol.ControlRequest) (protocol.Status, error) {
				steps = slices.Compact(append(steps, string(req.Do)))
				if req.ForCutOver != (req.Do == protocol.DoCheck) {
					t.Errorf("%s: request %+v", name, req)
				}
				if req.Do == tc.interrupt {
					interrupt()
				}
				found := []protocol.Difference{{RisksData: req.Do == tc.riskAt}}
				return protocol.Status{Check: tc.check, Differences: found}, ctx.Err()
			}
			_, err := Run(ctx, Options{MaxCheckAge: time.Minute, Control: control, Accept: RefuseRisks})
			if strings.Join(steps, " ") != tc.steps || !strings.Contains(fmt.Sprint(err), cmp.Or(tc.failure, "<nil>")) {
				t.Errorf("%s: %v, %v", name, steps, err)
			}
		})
	}
}

func TestSilentGroupIsAwaited(t *testing.T) {
	for silence, refused := range map[time.Duration]bool{time.Second: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o := Options{Accept: RefuseRisks}
			o.Control = func(context.Context, protocol.ControlRequest) (protocol.Status, error) {
				var s protocol.Status
				if time.Since(began) < silence {
					s.Sources = []protocol.GroupState{{Problem: "timeout"}}
					s.Differences = []protocol.Difference{{RisksData: true}}
				}
				return s, nil
			}
			if _, err := Run(t.Context(), o); (err != nil) != refused {
				t.Errorf("silent for %v: %v", silence, err)
			}
		})
	}
}
