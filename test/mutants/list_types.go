package mutants

// These mutants reproduce bugs of other servers in collections, blocking commands, streams and
// scripts.

var (
	collectionTests = Layer{Name: "collection", Package: "./internal/collection"}
	trapTests       = Layer{Name: "server", Package: "./internal/redis/server"}
)

var typeMutants = []Mutant{
	{Name: "waiter-outlives-the-role", Rule: "R2", Critical: true, File: "internal/group/writes/sequencer.go",
		Find:    "s.replies.endEpoch(), s.mu.waits.Clear()",
		Replace: "s.replies.endEpoch(), []*backend.Waiter(nil)", Layers: layers(groupLayer("writes").only("TestBlockedCommandsMissNoWakeup"))},
	{Name: "waiter-registered-late", Rule: "R12", Critical: false, File: "internal/group/writes/sequence.go",
		Find:    "	b.s.mu.waits.Add(w, db, keys)\n",
		Replace: "	go func() { b.s.mu.Lock(); defer b.s.mu.Unlock(); b.s.mu.waits.Add(w, db, keys) }()\n", Layers: layers(groupLayer("writes").only("TestBlockedCommandsMissNoWakeup"))},
	{Name: "waiter-move-does-not-wake-next", Rule: "R12", Critical: false, File: "internal/redis/backend/blocking.go",
		Find:    "	for len(t.ready) > 0 {\n",
		Replace: "	for range len(t.ready) {\n", Layers: layers(trapTests.only("TestWaitersAreServedTransitively"))},
	{Name: "connection-blocks-only-once", Rule: "R12", Critical: false, File: "internal/redis/server/blocking.go",
		Find:    "\tb.onKeys = nil\n",
		Replace: "", Layers: layers(trapTests.only("TestPipelinedWaits"))},
	{Name: "moved-waiter-gets-error", Rule: "R13", Critical: false, File: "internal/redis/server/blocking.go",
		Find: "	case errors.Is(err, backend.ErrWaitCanceled), errors.Is(err, backend.ErrNoLongerActive),\n",
		Replace: "	case errors.Is(err, backend.ErrNoLongerActive):\n		b.answer(e, func() { s.out.Error(unblockedReply) })\n" +
			"		s.end.Record(ending.Abandoned)\n	case errors.Is(err, backend.ErrWaitCanceled),\n",
		Layers: layers(trapTests.only("TestDemotionClosesBlockedClientsSilently"))},
	{Name: "queue-pop-scans-tombstones", Rule: "R12", Critical: false, File: "internal/collection/zset.go",
		Find:    "		z.lowest = z.boundAt(z.keyPrefix(list[len(list)-1]), z.lowest)\n",
		Replace: "", Layers: layers(collectionTests.only("TestQueueSkipsTombstones"))},
	{Name: "removal-uses-range-delete", Rule: "R12", Critical: false, File: "internal/kv/txnrows.go",
		Find:    "	t.row = layout.AppendGarbageKey(t.row[:0], id)\n	return t.setRaw(t.row, nil)",
		Replace: "	t.payload.DeleteRows(id)\n	return t.requireFormatV2()", Layers: layers(stateTests.only("TestDeleteOnlyMarksGarbage"))},
	{Name: "id-given-twice", Rule: "R7", Critical: true, File: "internal/kv/txnrows.go",
		Find:    "	return t.next - 1, nil",
		Replace: "	return max(t.next-2, 1), nil", Layers: layers(stateTests.only("TestRows"))},
	{Name: "expiry-inherited", Rule: "R1", Critical: true, File: "internal/kv/large_value.go",
		Find:    "e.Expired(t.nowMs) {\n		return Entry{}, false, err",
		Replace: "e.Expired(t.nowMs) {\n		return e, false, err", Layers: layers(collectionTests.only("TestNewHashDoesNotInheritTTL"))},
	{Name: "expired-is-shown", Rule: "R14", Critical: false, File: "internal/kv/view.go",
		Find:    " || v.renewals.expired(key, &e, v.nowMs)",
		Replace: "", Layers: layers(trapTests.only("TestKeysExpire"))},
	{Name: "entry-for-two-consumers", Rule: "R7", Critical: true, File: "internal/redis/commands/stream/read.go",
		Find:    "g.SetLastDelivered(id, entriesReadThrough(c, s, g, id))",
		Replace: "_ = entriesReadThrough(c, s, g, id)", Layers: layers(trapTests.only("TestStreamWaits"))},
	{Name: "woken-reader-ignores-count", Rule: "R12", Critical: false, File: "internal/redis/commands/stream/read.go",
		Find:    "return r.count > 0 &&",
		Replace: "return !c.Blocked && r.count > 0 &&", Layers: layers(trapTests.only("TestWaitingConsumerRespectsCount"))},
	{Name: "consumer-group-checked-too-late", Rule: "R7", Critical: true, File: "internal/redis/commands/stream/read.go",
		Find:    "		if g == nil {\n			return c.Fail(noGroupError",
		Replace: "		if g == nil && i == 0 {\n			return c.Fail(noGroupError", Layers: layers(trapTests.only("TestMultiStreamReadIsAtomic"))},
	{Name: "pending-not-counted-down", Rule: "R7", Critical: false, File: "internal/collection/consumer_group.go",
		Find:    "	g.Pending--\n",
		Replace: "", Layers: layers(collectionTests.only("TestStream"))},
	{Name: "script-needs-its-keys-named", Rule: "Redis", Critical: false, File: "internal/redis/commands/scriptrun.go",
		Find:    "	return r.slotRefusal(cmd, args)",
		Replace: "	if len(r.outer.Args) > 2 && string(r.outer.Args[2]) == \"0\" {\n		return \"ERR undeclared key\"\n	}\n	return r.slotRefusal(cmd, args)", Layers: layers(trapTests.only("TestScriptServesWaiters"))},
	{Name: "script-gets-errors-as-texts", Rule: "Redis", Critical: false, File: "internal/redis/script/redis.go",
		Find:    "	return l.Return(t)\n",
		Replace: "	return l.Return(lua.String(text))\n", Layers: layers(trapTests.only("TestErrorsReachScripts"))},
}
