package doctor

// checkStandbyLeases reports the standbys that forward all reads despite client.standby_lease.
func (e *diagnosis) checkStandbyLeases() {
	for _, n := range e.st.Nodes {
		if l := n.StandbyLease; l.Cause != "" {
			e.addFinding(n.Node, "standby-lease", l.Remedy,
				"this standby has no lease and forwards all reads: %s", l.Cause)
		}
	}
}
