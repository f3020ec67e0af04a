package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/wal"
)

// The reasons of the refusals of [Decide].
const (
	ReasonBusy         = "restore-in-progress"
	ReasonServing      = "group-serves"
	ReasonOtherHistory = "other-history"
	ReasonHasData      = "records-after-target"
	ReasonNotSealed    = "node-not-sealed"
	ReasonUnreadable   = "copy-unreadable"
	ReasonNoArchive    = "archive-unreadable"
	ReasonIncomplete   = "records-before-target"
	ReasonOutdated     = "writes-since-command"
	ReasonArchiveInUse = "archive-in-use"
	ReasonMembers      = "members-missing"
	ReasonUsersUnknown = "users-unknown"
)

// EpochGap is the least distance between the epochs of a restored history and the known ones.
// Machines that were given up may have had later ones, which clients hold as fencing tokens.
const EpochGap = 1000

// Decide is the only rule that lets a restored copy replace its group (R23, R31). Before the seal,
// it refuses only what it would also refuse afterwards. An error is an [*admin.Error].
func Decide(f Facts) (admin.Branch, error) {
	d := decision{Facts: f}
	d.branch = admin.Branch{
		History: f.History, Fork: cmp.Or(f.ToLSN, f.End.LSN),
		Node: f.Coordinator, Target: f.Target, Asked: f.Asked,
	}
	for _, check := range []func() error{
		d.checkConsent, d.checkRivals, d.checkServing, d.checkHistories, d.checkTakeover,
		d.checkComplete, d.checkLaterRecords, d.checkUnknownMachines, d.checkMembers, d.checkEffects,
	} {
		if err := check(); err != nil {
			return admin.Branch{}, err
		}
	}
	replaces := sortedSet(d.branch.Replaces, f.Expected, f.Replaced)
	if f.OwnArchive || !f.Unsharded { // otherwise it could take the token of the source cluster
		replaces = sortedSet(replaces, f.Source)
	}
	d.branch.Replaces = slices.DeleteFunc(replaces, func(id string) bool { return id == f.History })
	d.branch.Whole = f.ToLSN != 0 || d.sourceServes()
	d.branch.Epoch = d.nextEpoch()
	return d.branch, nil
}

type decision struct {
	Facts
	branch admin.Branch
	lost   []string // coordinators of other attempts whose outcome is unknown
}

// checkRivals refuses a restore beside another one. An attempt whose coordinator is lost may have
// committed, so its history is replaced. That is limited to attempts that began before this one,
// because two restores must not replace each other.
func (d *decision) checkRivals() error {
	if slices.Contains(d.Replaced, d.History) {
		return d.refuse(ReasonOtherHistory, "another restore has replaced the copy", "restore again")
	}
	for _, m := range d.Machines {
		for _, s := range m.Seals {
			if s.Attempt == d.Attempt {
				continue
			}
			running := slices.Contains(d.machine(s.Coordinator).Attempts, s.Attempt)
			if running || (d.isSealed() && !slices.Contains(d.Previewed, s.History)) {
				fact := fmt.Sprintf("%s is sealed by a restore on %s", m.Node, s.Coordinator)
				return d.refuse(ReasonBusy, fact, "wait for its end, and repeat the command")
			}
			d.lost = append(d.lost, s.Coordinator)
			d.branch.Replaces = append(d.branch.Replaces, s.History)
		}
	}
	return nil
}

// sourceServes reports whether the history that is restored had an active at the preview.
func (d *decision) sourceServes() bool {
	return slices.ContainsFunc(d.Machines, func(m Machine) bool {
		return m.Serving && len(m.Copies) > 0 && d.isSource(m.Copies[0].History)
	})
}

// checkServing refuses a restore that would only interrupt the group.
func (d *decision) checkServing() error {
	if d.ToLSN == 0 && d.ToTime.IsZero() && d.sourceServes() {
		return d.refuse(ReasonServing, "it serves, and already has its latest writes",
			"give a recovery target in the past with --to-time or --to-lsn")
	}
	return nil
}

// checkHistories refuses to replace the data of a history other than the restored one by accident.
func (d *decision) checkHistories() error {
	const again = "restore again on a running member"
	for _, id := range d.Archive.Histories {
		if d.isUnexpected(id) {
			return d.refuse(ReasonOtherHistory, "its archive has begun another history", again)
		}
	}
	for _, m := range d.Machines {
		for _, c := range m.Copies {
			d.branch.Replaces = append(d.branch.Replaces, c.History)
			switch {
			case !c.HasData, d.isSource(c.History), slices.Contains(d.Replaced, c.History):
			case d.isUnexpected(c.History):
				fact := m.Node + " has data of a history that the restore did not expect"
				return d.refuse(ReasonOtherHistory, fact, again)
			case !d.NamedArchive:
				fact := "the archive holds an earlier history, and none of the writes on " + m.Node
				return d.refuse(ReasonOtherHistory, fact,
					"to return to that history, name it with --generation")
			case !d.Force:
				return d.refuse(ReasonHasData, m.Node+" has data of another history",
					"to give up its writes, use --force")
			default:
				d.branch.Discarded = append(d.branch.Discarded, m.Node)
			}
		}
	}
	return nil
}

// isUnexpected reports whether a history has appeared since the operator gave the command.
func (d *decision) isUnexpected(id string) bool {
	return d.History != "" && !slices.Contains(slices.Concat(d.Source, d.Expected, d.Replaced), id)
}

// checkComplete refuses a copy that lacks a known record from before the target. No flag overrides
// that: the operator has to choose another target.
func (d *decision) checkComplete() error {
	if d.ToLSN != 0 {
		return nil
	}
	if d.OwnArchive && d.Archive.Unreadable != "" {
		fact := "the archive may have later writes, but cannot be read: " + d.Archive.Unreadable
		return d.refuse(ReasonNoArchive, fact, "repair it, or give the target with --to-lsn")
	}
	holder, best := d.BestLog()
	if d.OwnArchive && d.Archive.End.Ahead(best.End) {
		holder, best.End = "the archive", d.Archive.End
	}
	if err := d.checkSplitArchive(best.End); err != nil {
		return err
	}
	trimmed := d.History != "" && best.Start.LSN > max(d.End.LSN, d.Archive.End.LSN)
	if !(d.isSealed() || trimmed) || !best.End.Ahead(d.End) {
		return nil
	}
	fact := fmt.Sprintf("%s has records up to LSN %d, but the copy cannot be continued after LSN %d",
		holder, best.End.LSN, d.End.LSN)
	return d.refuse(ReasonIncomplete, fact, "to keep them, use replctl promote instead; to give "+
		"them up, use --force and --to-lsn with that LSN, or with an earlier one that the archive has")
}

// checkSplitArchive refuses a copy that lacks records of an archive which only another machine
// sees, as with a folder that is not mounted everywhere. known is the last record elsewhere.
func (d *decision) checkSplitArchive(known wal.Position) error {
	for _, m := range d.Machines {
		if d.History != "" && m.Archived.Ahead(known) && m.Archived.Ahead(d.End) {
			fact := fmt.Sprintf("the archive of %s reaches LSN %d, but the restored one ends at LSN %d",
				m.Node, m.Archived.LSN, d.End.LSN)
			return d.refuse(ReasonIncomplete, fact,
				"run replctl restore --in-place there, or give up those records with --to-lsn")
		}
	}
	return nil
}

// checkLaterRecords counts the records after the target. Those in a copy that could serve again
// need consent.
func (d *decision) checkLaterRecords() error {
	const force = "to lose the writes after the recovery target, use --force"
	continues := d.sourceServes()
	for _, m := range d.Machines {
		for _, c := range m.Copies {
			current := c.HasData && !slices.Contains(d.Replaced, c.History)
			if !current || !d.isSource(c.History) || d.ToLSN == 0 {
				continue
			}
			later := c.End.LSN > d.ToLSN || (d.isSealed() && c.End.Ahead(d.End))
			continues = continues || (later && c.Aside == "")
			if c.End.LSN > d.ToLSN+wal.LSN(d.branch.Records) {
				d.branch.Holder = m.Node
				d.branch.Records = uint64(c.End.LSN - d.ToLSN)
			}
		}
	}
	switch {
	case d.Force:
	case continues && d.branch.Records > 0:
		return d.refuse(ReasonHasData, fmt.Sprintf("%s has %s after LSN %d", d.branch.Holder,
			plural.Count(d.branch.Records, "record"), d.ToLSN), force)
	case continues:
		return d.refuse(ReasonHasData, "it still has data", force+"; --plan counts them")
	}
	return nil
}

// checkUnknownMachines requires consent for each machine that may have any write.
func (d *decision) checkUnknownMachines() error {
	var facts []string
	reason := ReasonNotSealed
	for _, m := range d.Machines {
		problem := cmp.Or(m.Problem, m.Unreadable)
		switch lost := slices.Contains(d.lost, m.Node); {
		case lost:
			problem = cmp.Or(problem, "it has forgotten the outcome of its restore")
		case m.Contact == NotSealed && d.Unsharded && !d.hasMovedAway(m):
			// Even a witness, which could go on voting.
		case m.Witness, m.Contact == Answered && m.Unreadable == "":
			continue
		case m.Contact == Unreachable && d.hasMovedAway(m):
			continue
		}
		d.branch.GivenUp = append(d.branch.GivenUp, m.Node)
		if slices.Contains(d.GiveUp, m.Node) || d.forceGivesUp(m) {
			continue
		}
		if m.Unreadable != "" {
			reason = ReasonUnreadable
		}
		risk := "have data"
		if m.Witness {
			risk = "vote"
		}
		facts = append(facts, fmt.Sprintf("%s may still %s (%s)", m.Node, risk, problem))
	}
	if facts == nil {
		return nil
	}
	remedy := "correct that, or lose the writes that no other node has with --give-up " +
		strings.Join(sortedSet(d.GiveUp, d.branch.GivenUp), ",")
	if reason == ReasonNotSealed && d.lost == nil && d.Unsharded && (d.Stopped || d.FixedMembers) {
		return d.refuse(reason, strings.Join(facts, ", and "), d.startRemedy(d.branch.GivenUp))
	}
	if reason == ReasonNotSealed && d.lastMembership().Epoch == 0 { // only files name the members
		remedy = "if it is no longer a member, correct the saved folder with replctl init " +
			"CLUSTER --update NAME=HOST..., and install that on empty machines; otherwise " + remedy
	}
	needs := &admin.Consents{GiveUp: d.branch.GivenUp}
	return refusal(d.Group, reason, strings.Join(facts, ", and "), remedy, needs)
}

// forceGivesUp reports whether --force alone gives up a machine. It never gives up writes from
// before a target time.
func (d *decision) forceGivesUp(m Machine) bool {
	if d.Unsharded { // it would also be removed from the group
		return false
	}
	shown := d.AnyUnreachable || slices.Contains(d.Unreachable, m.Node)
	beforeTime := (d.isSealed() || d.Checked) && d.ToLSN == 0 && !d.ToTime.IsZero() && !d.sourceServes()
	return d.Force && m.Contact == Unreachable && shown && !beforeTime
}

// nextEpoch returns an epoch above all known ones. It differs between coordinators that know the
// same, in case they have given each other up.
func (d *decision) nextEpoch() wal.Epoch {
	highest := d.Archive.End.Epoch
	var offset wal.Epoch
	for _, m := range d.Machines {
		highest = max(highest, m.Epoch)
		if m.Node < d.Coordinator {
			offset += EpochGap
		}
	}
	return max(d.Epoch, highest+EpochGap) + offset
}

func (d *decision) refuse(reason, fact, remedy string) error {
	var needs *admin.Consents
	if reason == ReasonHasData {
		needs = &admin.Consents{Force: true}
	}
	return refusal(d.Group, reason, fact, remedy, needs)
}

// refusal returns the error of [Decide]. needs is nil unless a consent overrules it.
func refusal(group, reason, fact, remedy string, needs *admin.Consents) error {
	return &admin.Error{
		Code: admin.CodeRefused, Reason: reason, Remedy: remedy, Needs: needs,
		Message: fmt.Sprintf("group %s is not restored, because %s; %s", group, fact, remedy),
	}
}
