package doctor

import (
	"repld/internal/base/bytesize"
	"repld/internal/operate/admin"
)

// checkMemoryBudgets reports the data nodes that have less than two thirds of the active's budget.
func (e *diagnosis) checkMemoryBudgets() {
	active := e.rows[e.st.Active].Memory.Total
	for _, n := range e.st.Nodes {
		if own := n.Memory.Total; n.Role != admin.RoleWitness && own > 0 && own < active/3*2 {
			e.addFinding(n.Node, "memory",
				"give all data nodes the same memory or limits.memory, then: "+restartCommand,
				"its memory budget is %s, but that of the active is %s: a large write can exhaust "+
					"its memory, and after a failover it admits fewer clients and smaller writes",
				bytesize.Format(own), bytesize.Format(active))
		}
	}
}

// checkClientLimits reports the nodes that refuse clients, or soon will.
func (e *diagnosis) checkClientLimits() {
	for _, n := range e.st.Nodes {
		if message, remedy := n.ClientLimitWarning(); message != "" {
			e.addFinding(n.Node, "clients", remedy, "%s", message)
		}
	}
}
