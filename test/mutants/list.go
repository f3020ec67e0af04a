package mutants

// Mutant is one deliberate bug.
type Mutant struct {
	Name     string
	Rule     string // a rule in docs/architecture.md, a row in test/FAULTS.md, or "Redis"
	Critical bool
	File     string // relative to the repository root
	Find     string // exactly once in File
	Replace  string
	Layers   []Layer // tests that should catch it, most specific first
	Hangs    bool    // it is caught by making its tests hang
}

// Layer is a set of tests in one package.
type Layer struct {
	Name    string
	Package string // ./…
	Run     string // pattern for go test -run; "" = all
}

// only narrows a layer to the tests meant to catch a mutant, so that unrelated timing failures do
// not count.
func (l Layer) only(run string) Layer {
	l.Run = run
	return l
}

// Layers.
var (
	logTests       = Layer{Name: "wal", Package: "./wal"}
	logQuick       = Layer{Name: "wal", Package: "./wal", Run: "Append|Decide|Every|Short|Fill|Frame|Lookup|Truncat|Reset|Reader|Diverged|Recover$|Salvage|Verify|Tail"}
	fileTests      = Layer{Name: "aiofs", Package: "./internal/base/aiofs"}
	failoverTests  = Layer{Name: "failover", Package: "./failover", Run: "Slots|Fence|Decide|Advance|Token|FileStore"}
	replicateTests = Layer{Name: "replicate", Package: "./replicate"}
	raftTests      = Layer{Name: "raftstore", Package: "./failover/raftstore", Run: "TestJournal"}
	clientTests    = Layer{Name: "client", Package: "./client"}
	discoveryTests = Layer{Name: "discovery", Package: "./internal/base/discovery"}
	snapshotTests  = Layer{Name: "snapshot", Package: "./snapshot"}
	stateTests     = Layer{Name: "kv", Package: "./internal/kv"}
	sessionTests   = Layer{Name: "server", Package: "./internal/redis/server", Run: "TestSeveralKeys"}
	waitTests      = Layer{Name: "server", Package: "./internal/redis/server", Run: "Wait|Message|Publish|TestFailedCommandIsAtomic"}
	groupTests     = Layer{Name: "group", Package: "./internal/group"}
	migrateTests   = Layer{Name: "migrate", Package: "./internal/migrate"}
	nodeTests      = Layer{Name: "node", Package: "./internal/node"}
	crashTests     = Layer{Name: "crashlife", Package: "./test/crash"}
	coreTests      = Layer{Name: "coresim", Package: "./test/coresim", Run: "TestSeeds|TestCareless"}
	simTests       = Layer{Name: "sim", Package: "./test/sim", Run: "TestSeeds"}
)

// groupLayer returns the layer for a subpackage of internal/group.
func groupLayer(name string) Layer { return Layer{Name: name, Package: "./internal/group/" + name} }

func layers(l ...Layer) []Layer { return l }

// List returns all mutants.
func List() []Mutant {
	var all []Mutant
	for _, part := range [][]Mutant{
		agentMutants, agentMessageMutants, chainMutants, restoreMutants, purgeMutants,
		logMutants, failoverMutants, replicateMutants, electionMutants, nodeMutants, stateMutants,
		typeMutants, trapMutants, evidenceMutants, agreementMutants, quiesceMutants, dataMutants,
		gateMutants, networkMutants, timeMutants, targetMutants, progressMutants, standbyLeaseMutants,
		backgroundMutants, historyMutants, forwardMutants, importMutants, luaMutants, operatorMutants,
		promotionMutants, userMutants, connectionMutants, reshardMutants, copyMutants, healthMutants,
		confirmationMutants,
	} {
		all = append(all, part...)
	}
	return all
}
