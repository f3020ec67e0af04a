package mutants

// These mutants reproduce client-visible bugs of other servers: consumer group names, keyspace
// events, scripts on standbys, replica lists and the wake-up order.

var trapMutants = []Mutant{
	{Name: "lost-answer-is-forgotten", Rule: "R13", Critical: true, File: "internal/redis/server/forwarder_delivery.go",
		Find:    "\t\tf.recoverAnswer(ctx, l, end, err)\n",
		Replace: "", Layers: layers(trapTests.only("TestLost"))},
	{Name: "groups-share-a-prefix", Rule: "R7", Critical: false, File: "internal/collection/consumer_group.go",
		Find:    "	g := &Group{Name: bytes.Clone(name), s: s, id: id, changed: true}\n",
		Replace: "	if other, _ := s.Group(name[:min(1, len(name))]); other != nil {\n		id = other.id\n	}\n	g := &Group{Name: bytes.Clone(name), s: s, id: id, changed: true}\n", Layers: layers(collectionTests.only("TestGroupsAreIndependent"))},
	{Name: "pending-not-recounted", Rule: "R7", Critical: false, File: "internal/kv/verify/consumer_groups.go",
		Find:    "p.counters != 0 || ",
		Replace: "", Layers: layers(collectionTests.only("TestVerifyRecountsPending"))},
	{Name: "only-expired-events-published", Rule: "R12", Critical: false, File: "internal/redis/keyspace/watch.go",
		Find:    "	if x.e.enabled(class) {",
		Replace: "	if x.e.enabled(class & Expired) {", Layers: layers(trapTests.only("TestEvents$"))},
	{Name: "past-expiry-event-not-published", Rule: "R12", Critical: false, File: "internal/redis/keyspace/rules.go",
		Find:    "	if leadingNumber(x.reply) == 1 {\n		x.emitOrDel(Generic, \"expire\"",
		Replace: "	if leadingNumber(x.reply) == 1 && x.exists(x.keys[0]) {\n		x.emitOrDel(Generic, \"expire\"", Layers: layers(trapTests.only("TestExpiryInThePastEmitsEvent"))},
	{Name: "script-refused-by-its-name", Rule: "Redis", Critical: false, File: "internal/redis/server/execute.go",
		Find:    "	return s.call.ReadOnlyVariant()",
		Replace: "	return nil", Layers: layers(trapTests.only("TestReadOnlyScriptsOnStandby"))},
	{Name: "non-counting-standby-listed", Rule: "R11", Critical: false, File: "internal/group/backend.go",
		Find:    "		if !countsForWait(p) {",
		Replace: "		if p.Purpose != replicate.Follow {", Layers: layers(groupTests.only("TestClientsSeeOnlyCountedStandbys"))},
	{Name: "woken-client-pops-any-key", Rule: "R12", Critical: false, File: "internal/redis/commands/blocking.go",
		Find:    "!c.Blocked || c.ReadyKey == string(key)",
		Replace: "true", Layers: layers(trapTests.only("TestWaitForTwoKeys"))},
}
