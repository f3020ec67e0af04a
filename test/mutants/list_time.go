package mutants

var recoveryPackage = Layer{Name: "recovery", Package: "./internal/recovery"}

// timeMutants break the agreed time and the search for a time in the log.
var timeMutants = []Mutant{
	{Name: "time-step-unnoticed", Rule: "R19", File: "internal/group/clocks/clocks.go",
		Find:    "t.stepSince(a.at).Abs() <= readSlack && ",
		Replace: "", Layers: layers(groupLayer("clocks").only("TestAgreed"))},
	{Name: "time-follows-unconfirmed-step", Rule: "R19", File: "internal/group/clocks/agree.go",
		Find:    "case found, differs(steady):",
		Replace: "case found:", Layers: layers(groupLayer("clocks").only("TestAgreed"))},
	{Name: "time-refuses-confirmed-step", Rule: "R19", File: "internal/group/clocks/agree.go",
		Find:    "confirming := 1",
		Replace: "confirming := 0", Layers: layers(groupLayer("clocks").only("TestAgreed"))},
	{Name: "time-of-frames-hides-step", Rule: "R19", File: "internal/group/clocks/frames.go",
		Find:    "f.clock().Round(0)",
		Replace: "f.clock()", Layers: layers(groupLayer("clocks").only("TestFrameClock"))},
	{Name: "time-target-stops-at-fast-clock", Rule: "R19", File: "internal/recovery/time_target.go",
		Find:    "t.Reached.IsZero() && f.First > 1",
		Replace: "true", Layers: layers(recoveryPackage.only("TestTimeTarget"))},
	{Name: "time-target-takes-second-occurrence", Rule: "R19", File: "internal/recovery/time_target.go",
		Find:    "!f.Time.Before(t.Reached.Add(t.span - t.tolerance()))",
		Replace: "true", Layers: layers(recoveryPackage.only("TestTimeTarget"))},
}
