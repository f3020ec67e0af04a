package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

const finalizeHelp = `Finalize switches a group to the latest state version, after all nodes have been upgraded. Until
then repld writes only what the previous release can read, so that you can downgrade.

This release and the previous one have the same latest version. An active of this release switches
an older state to it when promoted, so the command changes something only on an active of the
previous release. Existing collections are converted in the background; see replctl status.

This cannot be undone: releases without that version refuse the data and all later backups. The
command is refused unless every data node is known to read it. It cannot check log-shipping
standbys, so upgrade them first. It is safe to repeat.`

func (a *app) upgradeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Complete a rolling upgrade", Example: "  replctl upgrade finalize",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.finalizeCmd())
	return cmd
}

func (a *app) finalizeCmd() *cobra.Command {
	var req admin.FinalizeRequest
	cmd := &cobra.Command{
		Use: "finalize", Short: "Switch to the latest state version, which rules out a downgrade", Long: finalizeHelp,
		Example: "  replctl upgrade finalize --plan\n  replctl upgrade finalize",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.FinalizeUpgrade.Call(ctx, c, req, nil)
				if err != nil {
					return err
				}
				return a.emit(out, func(w io.Writer) { finalizeText(w, out) })
			})
		},
	}
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "only check that every data node is ready")
	return cmd
}

func finalizeText(w io.Writer, r admin.FinalizeResult) {
	switch {
	case r.Already:
		_, _ = fmt.Fprintf(w, "the state already has version %d\n", r.Version)
	case r.Plan:
		_, _ = fmt.Fprintf(w, "every data node can read state version %d; nothing was changed\n", r.Version)
	default:
		_, _ = fmt.Fprintf(w, "the state now has version %d; releases from before that version cannot read it\n", r.Version)
	}
	conversionText(w, r.Converting)
}

// stateVersionText prints the status lines of an upgrade that is not finalized or still converting.
func stateVersionText(w io.Writer, st admin.ClusterStatus) {
	if text := finalizeAdvice(st); text != "" {
		fmt.Fprintf(w, "upgrade: %s\n", text)
	}
	for _, n := range st.Nodes {
		if n.Format != nil && n.Node == st.Active {
			conversionText(w, n.Format.Converting)
		}
	}
}

// finalizeAdvice says how to complete the upgrade of a group, or returns "" if it is complete.
func finalizeAdvice(st admin.ClusterStatus) string {
	command := "replctl upgrade finalize"
	if st.Group != "" && st.Group != datadir.DefaultGroup {
		command += " --group " + st.Group
	}
	for _, n := range st.Nodes {
		f := n.Format
		if f == nil || n.Node != st.Active || f.Version >= f.Latest {
			continue
		}
		if others := otherVersions(st, n.Version); len(others) > 0 {
			return fmt.Sprintf("%s runs %s, but %s; once all nodes are upgraded, run %s",
				n.Node, escape.Line(n.Version), strings.Join(others, ", "), command)
		}
		return fmt.Sprintf("the state has version %d; %s switches to version %d and rules out a "+
			"downgrade; its --help lists the gains", f.Version, command, f.Latest)
	}
	return ""
}

// otherVersions describes the nodes that report another version of repld than the given one.
func otherVersions(st admin.ClusterStatus, version string) (others []string) {
	for _, n := range st.Nodes {
		if n.Version != "" && n.Version != version {
			others = append(others, n.Node+" runs "+escape.Line(n.Version))
		}
	}
	return others
}

func conversionText(w io.Writer, list []admin.Conversion) {
	for _, c := range list {
		failure := ""
		if c.Error != "" {
			failure = "; FAILING: " + escape.Line(c.Error)
		}
		_, _ = fmt.Fprintf(w, "background conversion: %s, %d%% done%s\n", escape.Line(c.Name), int(c.Percent), failure)
	}
}
