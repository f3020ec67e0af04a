package election

import (
	"testing"
	"time"

	"repld/failover"
)

func TestRoute(t *testing.T) {
	const s = failover.Mono(time.Second)
	r := pathSelector{paths: make([]path, 2)}
	for _, step := range []struct {
		why           string
		first, second failover.Mono
		want          int
	}{
		{"nobody has answered", 0, 0, 0},
		{"both work", 100, 100, 0},
		{"the first is silent", 100, 102, 1},
		{"it has just come back", 103, 103, 1},
		{"it flaps", 105, 112, 1},
		{"and has to prove itself anew", 114, 114, 1},
		{"it is steady", 124, 124, 0},
		{"silent again", 124, 130, 1},
		{"the only one is taken at once", 132, 130, 0},
	} {
		if r.update([]failover.Mono{step.first * s, step.second * s}, s); r.current != step.want {
			t.Errorf("%s: path %d, want %d", step.why, r.current, step.want)
		}
	}
}
