package inplace

import (
	"context"
	"errors"
	"time"

	"repld/internal/archive"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
)

// Options describes a restore.
type Options struct {
	// Copy has the names of the cluster, the node and the group, the recovery target, the
	// operator's consent, and Progress, which is required. Its Dir is used only if Node is nil.
	Copy builder.Options
	// Latest is set if the target is the end of the archive.
	Latest bool
	// FromOwnArchive is set if the operator has not named an archive or a generation.
	FromOwnArchive bool
	// Members is the operator's choice, as NAME or NAME:witness, or nil for the current members.
	Members []string
	// GiveUp names the machines whose data the operator gives up.
	GiveUp []string
	// PlanOnly stops once it is known what the restore would give up.
	PlanOnly bool
	// Alone lets the group serve before it has a standby.
	Alone bool
	// Node is a client of the local node, or nil if that node is stopped.
	Node  *admin.Client
	Group Group
}

// Group is what the local node's configuration says about the group.
type Group struct {
	SlotSpace    string
	Slots        *slots.Set
	FirstMembers []string // as NAME or NAME:witness

	DataDir      string
	RestoringDir string // where the copy is built while the node runs
	ReplacedDir  string // keeps the copies that restores have replaced
	DiskReserve  int64  // bytes

	// OpenArchive opens the archive that the group writes. It is nil if there is none.
	OpenArchive func(context.Context) (*archive.Archive, error)
	Members     MemberSettings
}

// Result describes a restored group.
type Result struct {
	builder.NodeResult
	Serving bool     `json:"serving"`           // the restored group serves clients
	Members []string `json:"members,omitempty"` // that the group has, or will get
	Missing []string `json:"missing,omitempty"` // those of Members that have not been added yet
	// Branch is what the running node has decided, or with PlanOnly, what it would decide now.
	Branch *admin.Branch `json:"branch,omitempty"`
}

// Restore is a restore that [Plan] has accepted. It runs once, on one goroutine.
type Restore struct {
	o          Options
	group      string
	membership Membership
	record     rules.Record
}

// errPartialImport is returned for a stopped node, or if a running one has completed the copy.
var errPartialImport = &admin.Error{
	Code: admin.CodeDegraded,
	Message: "the recovery target is inside an import, so the restored " +
		"group aborts it if the source was a file, and otherwise refuses clients until " +
		"replctl import --cut-over; to avoid that, restore to a point before or after the import",
}

// Run restores the group from source. It returns a result once the copy has taken the place of the
// group. An error beside a result says what the restored group still lacks.
func (r *Restore) Run(ctx context.Context, source archive.Options) (*Result, error) {
	copied, err := r.buildCopy(ctx, source)
	if err != nil {
		return nil, err
	}
	out := &Result{NodeResult: builder.NodeResult{Result: copied, Groups: []builder.Result{copied}}}
	for _, m := range r.membership.Members {
		if out.Members = append(out.Members, m.Name); m.Name != copied.Node {
			out.Missing = append(out.Missing, m.Name)
		}
	}
	if r.o.Node == nil {
		if copied.PartialImport {
			return out, errPartialImport
		}
		return out, nil
	}
	if r.o.PlanOnly {
		if !r.record.Request.ToTime.IsZero() {
			r.record.Request.ToLSN = copied.Position.LSN // the earliest that it can be
		}
		branch, err := r.preview(ctx)
		if err := errors.Join(err, removeUnlessLocked(r.o.Group.RestoringDir)); err != nil {
			return nil, err
		}
		out.Branch = &branch
		return out, nil
	}
	if err := r.install(ctx, out); err != nil {
		return nil, err
	}
	err = r.awaitCompletion(ctx, out.Branch.History, out)
	if err == nil && out.PartialImport {
		return out, errPartialImport
	}
	return out, err
}

const pollInterval = 250 * time.Millisecond

func awaitNextPoll(ctx context.Context) error {
	select {
	case <-time.After(pollInterval):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
