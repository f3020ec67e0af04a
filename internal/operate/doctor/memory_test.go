package doctor

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestSmallBudgetAndClientLimitAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		mib               int64
		clients           int
		witness, byMemory bool
		fix               string
	}{
		"similar budget": {mib: 900, clients: 89},
		"older release":  {},
		"witness":        {mib: 256, witness: true},
		"small budget":   {mib: 512, fix: "the same memory"},
		"max_clients":    {mib: 1024, clients: 90, fix: "raise client.max_clients"},
		"memory":         {mib: 1024, clients: 100, byMemory: true, fix: "raise limits.memory"},
	} {
		a := admin.NodeStatus{Node: "a"}
		a.Memory.Total = 1 << 30
		b := admin.NodeStatus{Node: "b", Clients: c.clients}
		b.Memory.Total = c.mib << 20
		b.Load = &admin.NodeLoad{ClientLimit: admin.ClientLimit{Max: 100, ByMemory: c.byMemory}}
		if c.witness {
			b.Role = admin.RoleWitness
		}
		fixes := ""
		st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{a, b}}
		for _, f := range Diagnose(st, nil) {
			if f.Node == "b" {
				fixes += f.Fix
			}
		}
		if !strings.Contains(fixes, c.fix) || (c.fix == "" && fixes != "") {
			t.Errorf("%s: %q, want %q", name, fixes, c.fix)
		}
	}
}
