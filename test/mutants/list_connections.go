package mutants

const (
	heldBatchesFile = "internal/redis/server/held_batches.go"
	onLoopFile      = "internal/redis/server/forwarder_on_loop.go"
)

// connectionMutants break what an event loop does for TLS, forwarded and overlapping requests.
var connectionMutants = []Mutant{
	{Name: "held-batch-ignores-its-error", Rule: "R13", Critical: true, File: heldBatchesFile,
		Find:    "h.release(r.err == nil && (",
		Replace: "h.release((", Layers: layers(sessionTests.only("TestHeldBatchWithUnknownOutcome"))},
	{Name: "held-batch-needs-no-lease", Rule: "R14", Critical: true, File: heldBatchesFile,
		Find:    "(confirmed || h.s.srv.opts.Backend.ConfirmActive())",
		Replace: "(confirmed || h.s.srv.opts.Backend.Active())", Layers: layers(sessionTests.only("TestHeldBatchOfFormerActive"))},
	{Name: "refusal-releases-held-batch", Rule: "R1", Critical: true, File: heldBatchesFile,
		Find:    " && h.queue[0].result.arrived.Load() {",
		Replace: " {", Layers: layers(sessionTests.only("TestRefusalBehindHeldBatch"))},
	{Name: "loop-request-is-sent-again", Rule: "R21", Critical: true, File: "internal/redis/server/forwarder_request.go",
		Find:    "if f.inFlight.Swap(nil) == nil {",
		Replace: "if f.inFlight.Store(nil); end > 0 {", Layers: layers(sessionTests.only("TestLoopRequest"))},
	{Name: "loop-request-outlives-its-client", Rule: "R25", Critical: true, File: onLoopFile,
		Find:    "Left: s.presence.Left",
		Replace: "Left: nil", Layers: layers(sessionTests.only("TestLoopRequestOfClientThatLeaves"))},
	{Name: "loop-misses-close-notify", Rule: "R25", Critical: true, File: "internal/redis/conn/loop_tls.go",
		Find:    "c.end.Record(ending.InputClosed)",
		Replace: "_ = ending.InputClosed", Layers: layers(sessionTests.only("TestCloseNotifyEndsWait"))},
	{Name: "one-suspicion-drops-standby", Rule: "R6", File: "internal/group/syncset/manager.go",
		Find:    "&& !s.isLost(m)",
		Replace: "&& !s.o.Suspected(m)", Layers: layers(nodeTests.only("TestSilentStandby"))},
}
