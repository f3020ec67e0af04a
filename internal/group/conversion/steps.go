package conversion

import (
	"repld/internal/collection"
	"repld/internal/kv"
)

// Step is one kind of conversion.
type Step struct {
	Name string // shown in the status
	// Progress reports whether work is pending and which fraction is done. It must be cheap.
	Progress func(v *kv.ReadView) (done float64, pending bool, err error)
	// Advance writes one bounded record, including the step's cursor. It writes nothing if no work
	// is pending.
	Advance func(t *kv.Txn) error
}

// steps are run in this order.
var steps = []Step{collections(collection.BuildIndex)}
