package mutants

// Mistakes that let background work fall behind, or skip a part of it.

var (
	schedulerTests  = Layer{Name: "background", Package: "./internal/group/background"}
	conversionTests = Layer{Name: "conversion", Package: "./internal/group/conversion"}
)

var backgroundMutants = []Mutant{
	{Name: "job-starves-the-others", Rule: "R27", Critical: false, File: "internal/group/background/scheduler.go",
		Find:    "least == nil || j.used < least.used",
		Replace: "least == nil", Layers: layers(schedulerTests.only("TestJobsTakeTurns"))},
	{Name: "writers-outrun-a-job", Rule: "R27", Critical: false, File: "internal/group/background/scheduler.go",
		Find:    "DelayClients(writeDelay(pressure))",
		Replace: "DelayClients(0)", Layers: layers(schedulerTests.only("TestWritersSlowDown"))},
	{Name: "job-cursor-stays", Rule: "R27", Critical: false, File: "internal/kv/work.go",
		Find:    "n -= c.advance(n)",
		Replace: "c.forget()", Layers: layers(stateTests.only("TestWorkResumesAtRow"))},
	{Name: "expiry-passes-key-in-flight", Rule: "R27", Critical: false, File: "internal/kv/expiry_index.go",
		Find:    "w.trackKey(&p.change)",
		Replace: "_ = p", Layers: layers(stateTests.only("TestExpiryCursorMissesNoKey"))},
	{Name: "conversion-forgets-failed-collection", Rule: "R27", Critical: false, File: "internal/group/conversion/collections.go",
		Find:    " || c.failed[r.Next] && !blocked",
		Replace: "", Layers: layers(conversionTests.only("TestFailingCollection"))},
	{Name: "eviction-ignores-own-settings", Rule: "R1", Critical: true,
		File:    "internal/group/eviction/decide.go",
		Find:    "hasPolicy && !evictsNoMore(f.stored, f.configured)",
		Replace: "hasPolicy && false", Layers: layers(groupLayer("eviction"))},
	{Name: "eviction-during-import", Rule: "R24",
		File:    "internal/group/eviction/decide.go",
		Find:    "case f.suspended, ",
		Replace: "case ", Layers: layers(groupLayer("eviction"))},
	{Name: "eviction-counts-expired-data", Rule: "Redis",
		File:    "internal/group/eviction/decide.go",
		Find:    "f.expiryLag > maxExpiryLag",
		Replace: "false", Layers: layers(groupLayer("eviction"))},
}
