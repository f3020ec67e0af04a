package mutants

var (
	deposedTests   = nodeTests.only("TestDeposedActive")
	confirmerTests = groupLayer("election").only("Confirm|EmptyQuorum")
	questionTests  = groupLayer("heartbeat").only("Question|FencedPeer")
	answerTests    = groupLayer("writes").only("Confirmation")
)

// confirmationMutants cover the replies that wait for a confirmation of the epoch.
var confirmationMutants = []Mutant{
	{Name: "reads-trust-the-lease-by-default", Rule: "R41", Critical: true, File: "internal/operate/settings/settings.go",
		Find:    "r != ReadsLease && r != ReadsLocal",
		Replace: "r == ReadsConfirmed", Layers: layers(deposedTests)},
	{Name: "answer-confirms-later-tickets", Rule: "R14", Critical: true, File: "failover/confirmations.go",
		Find:    "c.answered[voter] = last",
		Replace: "c.answered[voter] = c.issued", Layers: layers(failoverTests.only("TestAnswerCovers"))},
	{Name: "answer-of-another-epoch-confirms", Rule: "R14", Critical: true, File: "failover/confirmations.go",
		Find:    "epoch == c.epoch && last >",
		Replace: "last >", Layers: layers(failoverTests.only("TestAnswerCovers"))},
	{Name: "later-epoch-confirms-request", Rule: "R14", Critical: true, File: "internal/group/election/confirmer.go",
		Find:    "epoch == c.mu.rule.Epoch() && c.o.Serving()",
		Replace: "c.o.Serving()", Layers: layers(groupLayer("election").only("TestUnconfirmed"))},
	{Name: "confirmation-ignores-quorum", Rule: "R14", Critical: true, File: "internal/group/election/confirmer.go",
		Find:    "c.mu.waiting[n].ticket <= last",
		Replace: "last > 0", Layers: layers(confirmerTests)},
	{Name: "slow-answer-covers-new-tickets", Rule: "R14", Critical: true, File: "internal/group/heartbeat/confirm.go",
		Find:    "covers := p.asked[0]",
		Replace: "covers := s.link.agent.o.Tickets.LastWaiting()", Layers: layers(questionTests)},
	{Name: "fenced-peer-confirms", Rule: "R14", Critical: true, File: "internal/group/heartbeat/agent.go",
		Find:    "supported && a.o.Confirm(peer, &last.Beat)",
		Replace: "supported", Layers: layers(questionTests)},
	{Name: "record-of-another-client-confirms", Rule: "R14", Critical: true, File: "internal/group/writes/confirm.go",
		Find:    "!w.wrote || !a.confirmer.HasAcked(w.lsn)",
		Replace: "!a.confirmer.HasAcked(w.lsn)", Layers: layers(answerTests)},
	{Name: "local-commit-confirms", Rule: "R2", Critical: true, File: "internal/group/writes/confirm.go",
		Find:    "!w.wrote || !a.confirmer.HasAcked(w.lsn)",
		Replace: "!w.wrote", Layers: layers(answerTests)},
	{Name: "timeout-unconfirmed", Rule: "R14", Critical: true, File: "internal/group/writes/end_wait.go",
		Find:    "ended: why, client: true}",
		Replace: "ended: why}", Layers: layers(answerTests)},
	{Name: "confirmation-covers-later-input", Rule: "R14", Critical: true, File: "internal/redis/server/request_timer.go",
		Find:    "s.confirmation.inputArrived()",
		Replace: "", Layers: layers(sessionTests.only("TestReadsWaitForConfirmation"))},
}
