// Package mutants implements mutation testing. It lists small deliberate bugs (mutants) in the
// production code and the tests that must catch each one.
//
//	make mutants                         run all, and report which layer caught each
//	make mutants MUTANTS='-run commit'   run those whose names match
//	make mutants MUTANTS='-for 60m'      run a sample that changes daily, as the nightly CI does
//	make test PKG=./test/mutants         check that every mutant still applies
//
// A mutant is a search and replace in one file. The modified copy lives in a temporary directory
// and reaches the compiler through `go test -overlay`. It is never in the source tree and has no
// build tag, so no other build can contain it. Most mutants of a run share one build: see
// [Runner.Combine].
//
// Each mutant names the test layers that should catch it: first the specific tests, then tests of
// whole nodes and clusters. It is caught if a test fails twice with the mutant and passes without
// it, so a flaky test catches nothing. A timeout counts only for mutants that are known to hang. It
// is an error if a mutant does not compile or does not match its file exactly once.
// When you change that code, update the mutant too.
//
// A mutant is critical if it alone, after one fault that the rules cover, loses an acked write,
// lets two nodes commit, or lets replicas diverge.
package mutants
