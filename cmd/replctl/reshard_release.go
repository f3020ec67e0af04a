package main

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/reshard/protocol"
)

func (r reshardCommands) releaseCmd() *cobra.Command {
	var allowDataLoss bool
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
			groups, err := c.release(ctx, allowDataLoss)
			if groups == nil {
				return err
			}
			return cmp.Or(r.app.emit(reshardReport{Groups: groups}, func(w io.Writer) { writeOwnGroups(w, groups) }), err)
		}),
	}
	cmd.Flags().BoolVar(&allowDataLoss, "allow-data-loss", false,
		"give up the writes that the new cluster may have accepted, or a partial copy")
	return cmd
}

// release releases all groups, or none if one would refuse. Each decides again in its own record.
func (c *reshardClient) release(ctx context.Context, allowDataLoss bool) ([]protocol.GroupState, error) {
	req := protocol.LocalRequest{Release: true, Plan: true, AllowDataLoss: allowDataLoss}
	if _, err := c.local(ctx, changePatience, req); err != nil {
		return nil, err
	}
	req.Plan = false
	return c.local(ctx, changePatience, req)
}
