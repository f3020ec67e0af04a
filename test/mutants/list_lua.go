package mutants

var scriptTests = Layer{Name: "script", Package: "./internal/redis/script"}

var luaMutants = []Mutant{
	{Name: "closure-copies-assigned-variable", Rule: "Redis", File: "internal/lua/scope.go",
		Find:    "l.boxed = l.captured && l.assigned",
		Replace: "l.boxed = l.assignedByClosure",
		Layers:  layers(scriptTests.only("TestRecordedReplies"))},
	{Name: "string-pieces-are-not-charged", Rule: "R12", File: "internal/lua/limits.go",
		Find:    "t.ChargeSteps(len(piece))",
		Replace: "t.ChargeSteps(0)",
		Layers:  layers(scriptTests.only("TestEverythingIsInterrupted"))},
	{Name: "interrupted-script-keeps-partial-reply", Rule: "R12", File: "internal/redis/script/engine.go",
		Find:    "w.Truncate(start)",
		Replace: "_ = start",
		Layers:  layers(scriptTests.only("TestEverythingIsInterrupted"))},
}
