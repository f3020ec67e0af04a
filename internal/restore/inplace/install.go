package inplace

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

// memberPatience is how long a restore waits while no member is being added.
const memberPatience = 15 * time.Second

// install has the node replace the group with the copy, and adds what it has done to out.
func (r *Restore) install(ctx context.Context, out *Result) error {
	r.o.Copy.Progress("sealing the group, which now refuses clients", 0)
	b, err := admin.InstallRestored.Call(ctx, r.o.Node.ForGroup(r.group), admin.InstallRequest{}, nil)
	switch code := admin.CodeOf(err); {
	case err == nil:
	case code == admin.CodeRefused, code == admin.CodeUsage:
		return errors.Join(err, removeUnlessLocked(r.o.Group.RestoringDir))
	default:
		return fmt.Errorf("%w; the node completes or aborts the restore on its own: "+
			"see replctl slots status", err)
	}
	if b.Completed != nil {
		err = json.Unmarshal(b.Completed, &out.Result)
		out.Replayed = uint64(out.Position.LSN - out.From.LSN)
		b.Completed = nil
	}
	if b.Whole {
		out.Ends = time.Time{}
	}
	out.Groups[0] = out.Result
	out.Branch = &b
	return err
}

// awaitCompletion waits until the other members are added and the new history has a backup. The
// node does both without a caller.
func (r *Restore) awaitCompletion(ctx context.Context, history string, out *Result) error {
	for progressAt, last := time.Now(), ""; ; {
		waits, advancing, err := r.pending(ctx, history, out)
		switch {
		case err != nil || waits == "":
			return err
		case waits != last:
			r.o.Copy.Progress("waiting: "+waits, 0)
			last, progressAt = waits, time.Now()
		case advancing:
			progressAt = time.Now()
		case time.Since(progressAt) > memberPatience:
			code := admin.CodeDegraded
			if !out.Serving {
				code = admin.CodeNoActive
			}
			return &admin.Error{
				Code:    code,
				Message: fmt.Sprintf("%s is restored, but %s; the node continues on its own, see replctl status %[1]s", r.group, waits),
			}
		}
		if err := awaitNextPoll(ctx); err != nil {
			return err
		}
	}
}

// pending returns what the restored group lacks, and whether the node is working on that.
func (r *Restore) pending(ctx context.Context, history string, out *Result) (waits string, advancing bool, err error) {
	p, err := r.o.Node.Placement(ctx)
	if err != nil {
		return "", false, err
	}
	g, _ := p.FindGroup(r.group)
	if len(g.Histories) > 0 && !slices.Contains(g.Histories, history) {
		return "", false, fmt.Errorf("another restore of %s has prevailed; this copy is in %s", r.group, r.o.Group.ReplacedDir)
	}
	out.Serving = g.Open && g.State == admin.SlotsServing
	out.Missing = slices.DeleteFunc(out.Missing, func(node string) bool {
		m, _ := g.FindMember(node)
		advancing = advancing || m.Stage == admin.StageJoining && m.Online
		return m.Stage == admin.StageMember
	})
	if len(out.Missing) > 0 {
		return "it has yet to add " + strings.Join(out.Missing, " and "), advancing, nil
	}
	if !out.Serving {
		return "it does not serve yet", false, nil
	}
	st, err := r.o.Node.ForGroup(r.group).Status(ctx, false)
	for _, n := range st.Nodes {
		switch a := n.Archive; {
		case a == nil || !a.Archives:
		case a.Error != "":
			return "it cannot archive: " + a.Error, false, nil
		case a.Backup.Created.IsZero():
			return "its new history has no backup yet", a.Gap != 0 && !slices.Contains(n.AlarmNames, "backup"), nil
		}
	}
	return "", false, err
}
