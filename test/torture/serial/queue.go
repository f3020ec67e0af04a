package serial

import (
	"cmp"
	"slices"
)

// delivery is a job's push and the Pop or Backlog that returned it.
type delivery struct{ push, pop access }

// checkQueue checks the replies for one queue.
func (c *checker) checkQueue(key string, accesses []access) {
	pushes := byValue(accesses, Push)
	receivers := map[int]access{} // by job
	var deliveries []delivery
	for _, a := range accesses {
		if !a.committed() || a.Verb != Pop && a.Verb != Backlog {
			continue
		}
		for _, job := range a.Values {
			if first, ok := receivers[job]; ok {
				c.report(Duplicate, "%v and %v both received job %d", first.txn, a.txn, job)
			} else if c.checkOrigin(job, a, pushes) {
				receivers[job] = a
				deliveries = append(deliveries, delivery{pushes[job], a})
			}
		}
	}
	c.checkDeliveryOrder(deliveries)
	for _, a := range accesses {
		switch {
		case !a.committed():
		case a.Verb == Ack && a.N != 1:
			c.report(LostWrite, "a delivered job was not pending: %v", a.txn)
		case a.Verb == Backlog:
			c.checkJobsSurvive(key, accesses, receivers)
		case a.Verb == Pending:
			c.checkPending(a, accesses, receivers)
		}
	}
}

// checkDeliveryOrder reports a job that was pushed after another one and delivered before it.
func (c *checker) checkDeliveryOrder(deliveries []delivery) {
	acked := slices.DeleteFunc(slices.Clone(deliveries), func(d delivery) bool {
		return !d.push.committed()
	})
	slices.SortFunc(acked, func(a, b delivery) int {
		return cmp.Compare(a.push.txn.End, b.push.txn.End)
	})
	slices.SortFunc(deliveries, func(a, b delivery) int { return byStart(a.push, b.push) })
	var last *delivery // of the jobs pushed before d, the one whose pop started last
	for _, d := range deliveries {
		for ; len(acked) > 0 && acked[0].push.txn.End < d.push.txn.Start; acked = acked[1:] {
			if last == nil || acked[0].pop.txn.Start > last.pop.txn.Start {
				last = &acked[0]
			}
		}
		if last != nil && d.pop.txn.End < last.pop.txn.Start {
			c.report(OutOfOrder, "%v precedes %v, but %v precedes %v",
				last.push.txn, d.push.txn, d.pop.txn, last.pop.txn)
			return
		}
	}
}

// checkJobsSurvive reports if more jobs are missing than pops with an unknown outcome can explain.
func (c *checker) checkJobsSurvive(key string, accesses []access, receivers map[int]access) {
	var missing, abandoned []access
	unknownPops := 0
	for _, a := range accesses {
		switch _, received := receivers[a.Value]; {
		case a.Verb == Push && a.committed() && !received:
			missing = append(missing, a)
		case a.Verb == Pop && a.txn.Abandoned:
			abandoned = append(abandoned, a)
		case a.Verb == Pop && a.txn.Outcome == Unknown:
			unknownPops++
		}
	}
	missing, idle := matchAbandonedPops(missing, abandoned)
	switch {
	case len(missing) <= unknownPops:
	case len(idle) > 0:
		c.report(TakenForNobody, "the job of %v reached no client; it was pushed after %v had left",
			missing[len(missing)-1].txn, idle[0].txn)
	default:
		var jobs []int
		for _, push := range missing {
			jobs = append(jobs, push.Value)
		}
		c.report(LostWrite, "jobs %v left %s and reached no client; %d pops have an unknown outcome",
			jobs, key, unknownPops)
	}
}

// matchAbandonedPops pairs as many pushes as possible with a pop whose client may still have been
// there when the push began. It returns the pushes and pops that remain.
func matchAbandonedPops(pushes, pops []access) (unexplained, idle []access) {
	slices.SortFunc(pushes, byStart)
	slices.SortFunc(pops, func(a, b access) int { return cmp.Compare(a.txn.End, b.txn.End) })
	for _, pop := range pops {
		if len(pushes) > 0 && pushes[0].txn.Start <= pop.txn.End {
			pushes = pushes[1:]
		} else {
			idle = append(idle, pop)
		}
	}
	return pushes, idle
}

// checkPending checks that a consumer group lists each job from its delivery to its
// acknowledgement, even if the reply with the job was lost.
func (c *checker) checkPending(final access, accesses []access, receivers map[int]access) {
	pending, acks := setOf(final.Values), byValue(accesses, Ack)
	for _, push := range accesses {
		if push.Verb != Push {
			continue
		}
		job := push.Value
		receiver, received := receivers[job]
		delivered := receiver.Verb == Pop || !received && push.committed()
		switch ack, sent := acks[job]; {
		case sent && ack.committed() && pending[job]:
			c.report(LostWrite, "job %d is still pending after %v", job, ack.txn)
		case (!sent || ack.txn.Outcome == Refused) && delivered && !pending[job]:
			c.report(LostWrite, "job %d of %s is neither acknowledged nor pending", job, push.Key)
		}
	}
}
