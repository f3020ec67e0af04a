package mutants

// These mutants let a node use a replicated user after its revocation has returned.

func userTest(name string) []Layer {
	return layers(Layer{Name: "node", Package: "./internal/node"}.only(name))
}

var userMutants = []Mutant{
	{Name: "old-file-hides-revocation", Rule: "R43", Critical: true, File: "internal/redis/acl/merge.go",
		Find:    "	return !overridden && !o.Unknown\n",
		Replace: "	return !overridden\n", Layers: userTest("TestOldFileBringsNoPasswordBack")},
	{Name: "rollback-takes-users-back", Rule: "R43", Critical: true, File: "internal/group/epoch_writer.go",
		Find:    "	carried = append(carried, users.Records()...)\n",
		Replace: "", Layers: userTest("TestRollbackKeepsRevocations")},
	{Name: "new-group-forgets-revocations", Rule: "R43", Critical: true, File: "internal/group/epoch_users.go",
		Find:    "return ew.o.FirstUsers(), nil",
		Replace: "return nil, nil", Layers: userTest("TestNewGroupAdmitsOnlyTheOperatorUntilAnImport")},
	{Name: "revocation-ignores-lease", Rule: "R14", Critical: true, File: "internal/group/users/authority.go",
		Find:    "	t.granted[node] = a.o.Clock() + failover.Mono(LeaseLength)\n",
		Replace: "", Layers: userTest("TestRevocationWaitsForLease")},
	{Name: "revocation-ignores-inherited-leases", Rule: "R14", Critical: true, File: "internal/group/users/change.go",
		Find:    "	a.sleepUntil(ctx, inherited)\n",
		Replace: "	_ = inherited\n", Layers: userTest("TestRevocationAfterFailover")},
	{Name: "active-trusts-forwarded-user", Rule: "R21", Critical: true, File: "internal/redis/server/link_handler.go",
		Find:    "	case l == nil || !l.User.Replicated:\n",
		Replace: "	case true:\n", Layers: userTest("TestActiveChecksForwardedUser")},
}
