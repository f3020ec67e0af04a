package rules

import (
	"testing"

	"repld/wal"
)

// R31: a copy serves only if its archive had all that another machine has relied on.
func TestBasisCovers(t *testing.T) {
	basis := func(history string, epoch wal.Epoch, lsn wal.LSN) Basis {
		return Basis{Histories: []string{history}, End: wal.Position{Epoch: epoch, LSN: lsn}}
	}
	restored := basis("A", 2, 10)
	for name, x := range map[string]struct {
		other   Basis
		covered bool
	}{
		"same archive":    {restored, true},
		"shorter archive": {basis("A", 2, 9), true},
		"longer archive":  {basis("A", 2, 11), false},
		"later epoch":     {basis("A", 3, 9), false},
		"other history":   {basis("B", 2, 10), false},
		"absent machine":  {Basis{}, false},
	} {
		if err := restored.Covers(x.other, "b"); (err == nil) != x.covered {
			t.Errorf("%s: error %v, want covered = %t", name, err, x.covered)
		}
	}
}
