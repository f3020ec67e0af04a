package mutants

// healthMutants let a slow or half-broken node stop the service, or look healthy.
var healthMutants = []Mutant{
	{Name: "health-notice-commits-unsynced-batch", Rule: "R7",
		File:    "replicate/follow.go",
		Find:    "h.Wall, f.o.Log.Durable().LSN)",
		Replace: "h.Wall, h.End)",
		Layers:  layers(replicateTests.only("TestStandbyAppendsAll"))},
}
