package mutants

// healthMutants let a slow or half-broken node stop the service, or look healthy.
var healthMutants = []Mutant{
	{Name: "health-notice-commits-unsynced-batch", Rule: "R7",
		File:    "replicate/follow.go",
		Find:    "h.Wall, f.o.Log.Durable().LSN)",
		Replace: "h.Wall, h.End)",
		Layers:  layers(replicateTests.only("TestStandbyAppendsAll"))},
	{Name: "health-shrinks-before-its-time", Rule: "R34",
		File:    "internal/group/syncset/manager.go",
		Find:    " || s.o.Sender.AgeAfter(at) < s.o.ShrinkAfter",
		Replace: "",
		Layers:  layers(nodeTests.only("TestHungStandbyLeaves"))},
	{Name: "health-grows-to-unsteady-standby", Rule: "R34",
		File:    "internal/group/syncset/probation.go",
		Find:    "time.Since(lateAt) >= period",
		Replace: "time.Since(lateAt) >= 0",
		Layers:  layers(nodeTests.only("TestHungStandbyLeaves"))},
}
