package replicate_test

import (
	"fmt"

	"repld/replicate"
	"repld/wal"
)

// A record is committed once it is durable on the active and on K standbys of the sync set.
func ExampleCommitRule() {
	set := wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1}
	rule := replicate.NewCommitRule("a", set, 0, 1)

	rule.Durable(10)
	fmt.Println("durable on a only:", rule.Committed())
	rule.Acked("b", 7, set.Version)
	fmt.Println("b has acknowledged 7:", rule.Committed())
	rule.Acked("c", 12, set.Version)
	fmt.Println("c is ahead of a's disk:", rule.Committed())
	// Output:
	// durable on a only: 0
	// b has acknowledged 7: 7
	// c is ahead of a's disk: 10
}
