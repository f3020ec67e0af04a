package importfile

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/membudget"
)

func TestTemporaryStateFitsTheBudget(t *testing.T) {
	budget := membudget.New(membudget.Options{Total: 128 << 20})
	s, err := openState(vfs.NewMem(), "state", budget)
	if err != nil {
		t.Fatal(err)
	}
	if u := budget.Usage(); u.Caches == 0 || u.Caches > u.Total/4 {
		t.Errorf("while it is open: %+v", u)
	}
	if err := s.close(); err != nil || budget.Usage().Caches != 0 {
		t.Errorf("after closing: %v, %+v", err, budget.Usage())
	}
}
