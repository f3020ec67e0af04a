// Package promoteplan decides what an operator's promotion does, as a pure function: [Make] turns
// [Facts] into a [Plan] with its ordered steps, its loss, the consent that it requires, or its
// refusals. A dry run prints that plan, and a promotion executes it.
//
// Some facts take long to collect, and which of them matter depends on the others. Make therefore
// names the next one that it lacks, and the caller collects it and asks again:
//
//	Facts ──▶ Make ──▶ Plan.Needs is Nothing? ── yes ──▶ print it, or execute its steps
//	  ▲                        │ no
//	  └──── collect that ◀─────┘
//
// Make asks for each fact at most once. Collecting changes nothing, so neither does a refusal.
//
// The plan does not replace R5: the step [StartEpoch] applies [failover.Decide] again, to the
// answers to its fence. Those two functions are the ones that interpret consent to data loss.
package promoteplan
