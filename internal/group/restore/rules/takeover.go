package rules

import (
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// Liveness is the result of connecting to the peer port of a machine.
type Liveness int

// The results.
const (
	Silent  Liveness = iota // it may be serving behind a firewall
	Stopped                 // it has refused the connection
	Running
)

// Writer is a machine that may have written the group's archive, and takes no part in the restore.
type Writer struct {
	Host     string
	Liveness Liveness
}

// Takeover describes the archive that the restored group would write. The machines that write it
// now would stop, and the copy lacks their last writes. The zero value is an unused archive.
type Takeover struct {
	Others []Writer
	// Unknown is set if the archive has data, but nothing says which machines have written it.
	Unknown bool
	// Grown is set if it has grown since the command began.
	Grown bool
	// Held is set if a machine of the restore has its history.
	Held bool
}

// Check requires consent unless all writers are proven stopped or given up (R31). An archive that
// does not grow proves nothing. It returns the writers that may still have unarchived writes.
func (t Takeover) Check(group string, req admin.RestoreRequest) (leftBehind []string, err error) {
	var running, silent []string
	for _, w := range t.Others {
		leftBehind = append(leftBehind, w.Host)
		switch {
		case w.Liveness == Running:
			running = append(running, w.Host)
		case w.Liveness == Silent && !slices.Contains(req.GiveUp, w.Host):
			silent = append(silent, w.Host)
		}
	}
	const rehearse = "to rehearse, write folders with replctl init --from DIR --rehearsal; otherwise "
	const takeOver = "stop that cluster for good, and give up its unarchived writes with --take-over"
	var fact, remedy string
	needs := &admin.Consents{TakeOver: true}
	switch {
	case req.TakeOver:
		return leftBehind, nil
	case running != nil:
		fact = "repld runs on " + strings.Join(running, ", ") + ", which has written its archive"
		remedy = "run systemctl stop repld there, or, if that is another program, use --take-over"
		needs = nil // it is rarely another program
	case t.Grown && !t.Held:
		fact = "another cluster is writing its archive"
		remedy = takeOver
	case t.Unknown && !t.Held:
		fact = "it would claim an archive whose cluster may still run"
		remedy = takeOver
	case silent != nil:
		fact = "it may still serve on its former machines, and there is no answer from " +
			strings.Join(silent, ", ")
		remedy = "make sure that they stay off, and lose their unarchived writes " +
			"with --give-up " + strings.Join(slices.Concat(req.GiveUp, silent), ",")
		needs = &admin.Consents{GiveUp: silent}
	default:
		return leftBehind, nil
	}
	return nil, refusal(group, ReasonArchiveInUse, fact, rehearse+remedy, needs)
}

func (d *decision) checkTakeover() (err error) {
	t := d.Takeover
	for _, id := range d.Archive.Histories {
		seen, known := d.Seen[id]
		t.Grown = t.Grown || (known && d.Archive.End.Ahead(seen))
	}
	for _, m := range d.Machines {
		for _, c := range m.Copies {
			unlabeled := len(d.Archive.Histories) == 0 && c.HasData
			t.Held = t.Held || unlabeled || slices.Contains(d.Archive.Histories, c.History)
		}
	}
	if a := d.Archive; a.Unreadable != "" && !a.Missing && (d.Stopped || !(t.Held || d.TakeOver)) {
		fact := "its archive may be in use, but cannot be read: " + a.Unreadable
		return d.refuse(ReasonNoArchive, fact, "repair it, or set another archive.url on every data node")
	}
	if d.Stopped { // the command has checked the rest, but a writer may have been started since
		t.Unknown = false
		t.Others = slices.DeleteFunc(slices.Clone(t.Others), func(w Writer) bool {
			return w.Liveness != Running
		})
	}
	d.branch.LeftBehind, err = t.Check(d.Group, d.RestoreRequest)
	return err
}
