package mutants

// networkMutants break the proof of death and the timeouts for slow networks.
var networkMutants = []Mutant{
	{Name: "proof-ignores-inbound-heartbeats", Rule: "R14", File: "internal/group/heartbeat/proof.go",
		Find:    "a.inbound.count(peer)",
		Replace: "0", Layers: layers(groupLayer("heartbeat").only("TestProof"))},
	{Name: "proof-ignores-session", Rule: "R14", File: "internal/group/heartbeat/proof.go",
		Find:    " && !e.session",
		Replace: "", Layers: layers(groupLayer("heartbeat").only("TestProof"))},
	{Name: "proof-behind-proxy", Rule: "R14", File: "internal/group/heartbeat/proof.go",
		Find:    " && !e.proxied",
		Replace: "", Layers: layers(groupLayer("heartbeat").only("TestProof"))},
	{Name: "proof-awaits-closed-connection", Rule: "R30", File: "internal/group/heartbeat/agent.go",
		Find:    "a.inbound.add(peer, -1)",
		Replace: "a.inbound.add(peer, 0)", Layers: layers(groupLayer("heartbeat").only("TestProof"))},
	{Name: "poll-outlasts-lease", Rule: "R36", File: "failover/votes.go",
		Find:    "MaxRoundTrip(o.Lease)",
		Replace: "o.Lease", Layers: layers(failoverTests.only("TestPollTimeout"))},
	{Name: "poll-timeout-ignores-lease", Rule: "R30", File: "failover/votes.go",
		Find:    "max(MaxRoundTrip(o.Lease), 2*",
		Replace: "max(0, 2*", Layers: layers(failoverTests.only("TestVoteCountsWithinLease"))},
	{Name: "forecast-counts-late-voter", Rule: "R34", File: "failover/late_voters.go",
		Find:    "len(late) == 0 ||",
		Replace: "len(late) >= 0 ||", Layers: layers(failoverTests.only("TestTakeOver"))},
	{Name: "timeouts-ignore-suspect", Rule: "R30", File: "internal/group/peers/timeouts.go",
		Find:    "t.Suspect / 5 * n",
		Replace: "n", Layers: layers(groupLayer("peers").only("TestTimeouts"))},
}
