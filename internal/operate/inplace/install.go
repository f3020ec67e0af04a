package inplace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
)

// memberPatience is how long a restore waits while no member is being added.
const memberPatience = 15 * time.Second

// install has the node replace the group with the copy, and returns the copy's history id.
func (r *Restore) install(ctx context.Context) (history string, err error) {
	m, err := failover.ReadMembers(vfs.Default, r.o.Group.MembersDir)
	if err != nil {
		return "", err
	}
	_, err = admin.InstallRestored.Call(ctx, r.o.Node.ForGroup(r.group), admin.InstallRequest{}, nil)
	switch code := admin.CodeOf(err); {
	case err == nil:
		return m.Cluster.ID, nil
	case code == admin.CodeRefused, code == admin.CodeUsage:
		return "", errors.Join(err, removeUnlessLocked(r.o.Group.RestoringDir))
	}
	return "", fmt.Errorf("%w; if the node has admitted the copy, it continues on its own: see replctl slots status", err)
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
