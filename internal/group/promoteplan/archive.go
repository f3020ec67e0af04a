package promoteplan

import (
	"fmt"
	"slices"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/wal"
)

// An operator's promotion that could lose data first takes what the archive has (R26). The node
// appends those frames as a standby, and R5 then judges the longer log like any other.

// noteUnknownWrites records that the archive has writes up to end which no node accounts for. The
// new epoch must be above theirs, or a restore would prefer them.
func (p *planner) noteUnknownWrites(end wal.Position) {
	p.UnknownEnd, p.Options.Unproven, p.Options.Above = end, true, end.Epoch
}

// mayMissWrites reports whether a missing node can have acknowledged writes that the promotion
// lacks. With private tokens, R5 sees no loss if that node has gone on alone.
func (p *planner) mayMissWrites() bool { return p.Request.AllowDataLoss || !p.Node.SharedToken }

// checkArchive adds the archived frames to an allowed plan, if it could lose data.
func (p *planner) checkArchive() bool {
	r, a, shipping := &p.Result, p.Archive, p.Shipping != nil
	p.Distrusted = !shipping && !slices.Contains(p.decided.Have, p.Node.Name)
	lossy := p.Request.AllowDataLoss || (p.mayMissWrites() && len(p.decided.Missing) > 0)
	loss := failover.Loss{To: r.LostTo, Unknown: true}
	var last wal.LSN // the last record that is kept
	switch {
	case p.Target != nil && a.Newest.Ahead(a.From):
		r.From, last = p.Target.At, p.Target.LSN
		if last > a.From.LSN {
			r.ArchivedTo = last
		}
		loss = failover.Loss{To: max(r.LostTo, a.End.LSN, a.Newest.LSN), Unknown: p.decided.Loss.Unknown}
	case p.Target == nil && (shipping || lossy) && !p.Node.Active && !p.Node.Blank:
		if !p.compareWithArchive() {
			return false
		}
		if !p.usesArchive || !a.End.Ahead(r.From) {
			return true
		}
		r.From, r.ArchivedTo, last = a.End, a.End.LSN, a.End.LSN
		loss.To = max(loss.To, r.LostTo)
	default:
		return true
	}
	r.Epoch = max(r.Epoch, r.From.Epoch+1)
	r.Replay = uint64(last - min(p.Node.Applied, last))
	if shipping {
		p.keepShipped(last)
		return true
	}
	r.Source, loss.From = p.Node.Name, last+1
	p.setLoss(loss)
	return true
}

func (p *planner) setLoss(loss failover.Loss) {
	if loss.To < loss.From {
		loss.To = 0
	}
	p.Result.LostFrom, p.Result.LostTo, p.Result.LossSummary = loss.From, loss.To, loss.String()
}

// compareWithArchive decides whether the promotion may take from the archive. It refuses a plan
// that would go without archived writes, unless the operator consents and the promotion takes all
// that it can.
func (p *planner) compareWithArchive() bool {
	r, own := &p.Result, p.Archive
	if own == nil {
		return p.need(NeedArchive)
	}
	if p.Shipping != nil {
		p.usesArchive = true
		return true
	}
	best := own
	if r.From != own.From && !own.End.Ahead(r.From) && !own.Failed {
		// The log of another node is adopted.
		if p.SourceArchive == nil {
			return p.need(NeedSourceArchive)
		}
		best = p.SourceArchive
	}
	newest := best.Newest
	if own.Newest.Ahead(newest) {
		newest = own.Newest
	}
	if newest.Ahead(r.From) && p.TokenLoss == nil { // the logs may have grown since the survey
		if p.SecondSurvey == nil {
			return p.need(NeedSecondSurvey)
		}
		if !p.checkSurvey(p.SecondSurvey) {
			return false
		}
	}
	if !newest.Ahead(r.From) { // the archive adds nothing now, but may after the hook
		p.usesArchive = p.Request.AllowDataLoss && (r.LostFrom != 0 || len(r.Missing) > 0)
		return true
	}
	// R5 may see no loss, but the archive shows that it does not know all.
	p.noteUnknownWrites(newest)
	r.Epoch = max(r.Epoch, newest.Epoch+1)
	p.setLoss(failover.Loss{From: r.From.LSN + 1, To: max(r.LostTo, newest.LSN), Unknown: true})
	fact := fmt.Sprintf("the archive has the records up to LSN %d, but the reachable logs end at LSN %d", newest.LSN, r.From.LSN)
	// Only committed records are archived. Their node may have more, and may still be serving.
	const alone = "a missing node has gone on alone: start it, or, if it is permanently lost, "
	switch continues := best.End.Ahead(r.From); {
	case continues && best.From != own.From:
		remedy := fmt.Sprintf("they continue the log of %s, not that of %s: run replctl promote %[1]s --allow-data-loss",
			r.Source, p.Node.Name)
		return p.refuse(refusal.New(refusal.ReasonArchiveAhead, fact, remedy))
	case p.requireLossConsent():
		p.usesArchive = true
		return true
	case continues:
		return p.refuse(overridable(refusal.ReasonArchiveAhead, fact, alone+"repeat the command with --allow-data-loss, which takes them"))
	}
	return p.refuse(overridable(refusal.ReasonArchiveAhead, fact,
		alone+"keep its writes with replctl restore, or give them up by repeating the command with --allow-data-loss"))
}

// checkTimeReached refuses a plan that may discard records from before the target time: none after
// that time was seen, and another node or the archive is further ahead.
func (p *planner) checkTimeReached() bool {
	if !admin.ValueOrZero(p.Target).TimeNotReached {
		return true
	}
	where, end := "a reachable node", p.decided.Loss.To
	if end <= p.Target.LSN {
		newest := p.Archive.Newest
		if !newest.Ahead(p.Target.At) || newest == p.Archive.From {
			return true
		}
		where, end = "the archive", newest.LSN
	}
	fact := fmt.Sprintf("the records that %s can read end at LSN %d, before the target time, but %s has records up to LSN %d, "+
		"which may also be older", p.Node.Name, p.Target.LSN, where, end)
	remedy := fmt.Sprintf("use a node that has them, restore a backup, or give them up with --to-lsn %d", p.Target.LSN)
	return p.refuse(refusal.New(failover.ReasonTargetNotReached, fact, remedy))
}
