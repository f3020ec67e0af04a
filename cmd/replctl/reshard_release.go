package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

func (r reshardCommands) releaseCmd() *cobra.Command {
	req := protocol.LocalRequest{Release: true}
	cmd := &cobra.Command{
		Use: "release", Short: "Take this cluster out of a reshard without the other one",
		Long: `Make every group of this cluster serve on its own, or only the one in --group. Use it on the old
cluster if the new one is lost, and on the new cluster to use it empty after an abort. While both
run, use abort instead.

A sealed, moved or retired group cannot know whether the new cluster has accepted writes, and
needs --allow-data-loss. Stop the new cluster for good first: otherwise both accept writes. On a new
cluster that is still copying, the flag deletes the partial copy.`,
		Example: "  replctl reshard release\n  replctl reshard release --allow-data-loss",
		Args:    cobra.NoArgs,
		RunE: r.run(func(ctx context.Context, c *reshardClient) error {
			if err := c.checkRelease(ctx, req); err != nil {
				return err
			}
			groups, err := c.local(ctx, changePatience, req)
			return cmp.Or(r.app.emit(reshardReport{Groups: groups}, func(w io.Writer) { writeOwnGroups(w, groups) }), err)
		}),
	}
	cmd.Flags().BoolVar(&req.AllowDataLoss, "allow-data-loss", false, "give up the writes that the new cluster may have accepted, or a partial copy")
	return cmd
}

// checkRelease returns an error if a group would refuse req, so that none is released alone. Each
// group decides again in its own record.
func (c *reshardClient) checkRelease(ctx context.Context, req protocol.LocalRequest) error {
	groups, err := c.local(ctx, changePatience, protocol.LocalRequest{})
	if err != nil {
		return fmt.Errorf("%w; nothing was released", err)
	}
	for _, g := range groups {
		if why := releaseNeedsConsent(g); why != "" && !req.AllowDataLoss {
			return admin.RefusedErrorf("%s", why)
		}
	}
	return nil
}

func releaseNeedsConsent(g protocol.GroupState) (why string) {
	switch {
	case isSource(g) && (g.Source.Phase != protocol.Attached || g.Source.Doubt):
		return fmt.Sprintf("group %s is %s, and %s may have accepted writes: run replctl reshard abort there, "+
			"or stop that cluster for good and pass --allow-data-loss", g.Group, sourceState(g), g.Source.To.Name)
	case g.Target != nil && g.Target.Phase == protocol.Copying:
		return fmt.Sprintf("group %s has a partial copy: run replctl reshard abort, or pass --allow-data-loss to delete it", g.Group)
	}
	return ""
}
