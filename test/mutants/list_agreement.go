package mutants

// agreementMutants are about what nodes agree on (R16), what they say of a take-over (R18), and what a refusal tells a client (R17).
var agreementMutants = []Mutant{
	{Name: "terms-of-one-epoch-are-alike", Rule: "R16", Critical: true, File: "failover/members.go",
		Find:    "cmp.Compare(m.Change, o.Change), ",
		Replace: "", Layers: layers(failoverTests.only("TestTerms|TestMembersMerge"), coreTests)},
	{Name: "terms-former-voters-not-asked", Rule: "R16", Critical: true, File: "failover/members.go",
		Find:    "for _, e := range m.electorates() {\n		left, n :=",
		Replace: "for _, e := range [][]string{m.Voters} {\n		left, n :=", Layers: layers(failoverTests.only("TestTerms"), coreTests)},
	{Name: "identity-replaced-disk-let-in", Rule: "R16", Critical: true, File: "internal/group/election/members.go",
		Find:    "if l := m.Get().Incarnations[node]; slices.Contains(l.Replaced, incarnation) {",
		Replace: "if l := m.Get().Incarnations[node]; slices.Contains(l.Replaced, l.Present) {", Layers: layers(nodeTests.only("TestReplacedDiskReturns"))},
	{Name: "identity-clone-let-in", Rule: "R16", Critical: true, File: "replicate/twins.go",
		Find:    "p.noteTwin(info.Run)\n			twin = true",
		Replace: "p.noteTwin(old.peer.Incarnation)", Layers: layers(replicateTests.only("TestTwinIsRefused"), nodeTests.only("TestClonedStandby"))},
	{Name: "identity-cluster-by-name-alone", Rule: "R16", Critical: true, File: "replicate/handshake.go",
		Find:    "p.ClusterID != \"\" && p.ClusterID != own {",
		Replace: "p.ClusterID != \"\" && p.Cluster != m.o.Cluster {", Layers: layers(replicateTests.only("TestOtherClusterOfTheSameName"))},
	{Name: "refusal-bars-nothing", Rule: "R17", Critical: true, File: "internal/redis/server/refusal.go",
		Find:    "\"READONLY\", \"MASTERDOWN\", ",
		Replace: "\"READONLY\", ", Layers: layers(sessionTests.only("TestNothingIsWrittenBehindARefusal"))},
	{Name: "takeover-counts-the-dead-active", Rule: "R18", File: "failover/takeover.go",
		Find:    "if a.Reachable && a.Node != p.Without {",
		Replace: "if a.Reachable {", Layers: layers(failoverTests.only("TestTakeOver"))},
	{Name: "takeover-by-a-minority", Rule: "R18", File: "failover/takeover.go",
		Find:    "support < need {",
		Replace: "support < need-1 {", Layers: layers(failoverTests.only("TestTakeOver"))},
}
