package mutants

const gateFile = "internal/redis/server/gate.go"

// gateMutants break what clients see of a reshard.
var gateMutants = []Mutant{
	{Name: "read-passes-gate", Rule: "R24", Critical: true, File: gateFile,
		Find:    "return e.cmd.Has(usesData) ||",
		Replace: "return e.cmd.Has(commands.Write) ||", Layers: layers(sessionTests.only("TestGateRefuses"))},
	{Name: "frozen-write-is-refused", Rule: "R25", File: "internal/redis/server/submission_failure.go",
		Find:    "backend.ErrFrozen && !sub.evaluated",
		Replace: "backend.ErrFrozen && sub.evaluated", Layers: layers(sessionTests.only("TestFrozenWriteIsHeld"))},
	{Name: "gate-keeps-forwarded-writes-open", Rule: "R17", Critical: true, File: gateFile,
		Find:    "s.relayed && g.Held",
		Replace: "false && g.Held", Layers: layers(sessionTests.only("TestGateBlocksLaterWrites"))},
	{Name: "sealed-group-keeps-subscribers", Rule: "R25", Critical: true, File: gateFile,
		Find:    "time.AfterFunc(s.opts.ForwardWait, s.dismissListeners)",
		Replace: "time.AfterFunc(s.opts.ForwardWait, func() {})", Layers: layers(sessionTests.only("TestGateDismissesListeners"))},
	{Name: "closed-target-leases-users", Rule: "R24", Critical: true, File: "internal/group/users/authority.go",
		Find:    "if a.o.Copying() {",
		Replace: "if false {", Layers: layers(nodeTests.only("TestReshardCarriesWhatHasNoKey"))},
}
