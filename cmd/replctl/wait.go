package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/drain"
)

const waitHelp = `Wait until the local node answers, and each of its groups has an active and can rely on the node: it
votes and, if it is a standby, has caught up. If --timeout passes first, the exit code is 3.

--nodes is for scripts that start a cluster. It waits until all nodes, or those named, answer, vote
and follow the active. With manual failover, it does not wait for an active.`

// allNodes is the value of --nodes without names.
const allNodes = "all"

func (a *app) waitCmd() *cobra.Command {
	var names []string
	cmd := &cobra.Command{
		Use:     "wait",
		Short:   "Wait until nodes have started and caught up",
		Long:    waitHelp,
		Example: "  replctl wait --timeout 10m\n  replctl wait --nodes=a,b",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := a.withTimeout(cmd.Context())
			defer cancel()
			a.awaitNodeFound(ctx)
			if len(names) > 0 {
				return a.awaitNodes(ctx, names)
			}
			return a.withWholeNode(ctx, a.awaitLocalNode)
		},
	}
	cmd.Flags().StringSliceVar(&names, "nodes", nil, "wait for all nodes, or with --nodes=a,b for those `named`")
	cmd.Flags().Lookup("nodes").NoOptDefVal = allNodes
	return cmd
}

func (a *app) awaitLocalNode(ctx context.Context, c *admin.Client) error {
	var check admin.StopCheck
	err := drain.Await(ctx, admin.CodeDegraded, a.showProgress, func() (blockers []string, err error) {
		if check, err = drain.Check(ctx, c, ""); err != nil {
			return asBlocker(err)
		}
		return check.UnreadyReasons(), nil
	})
	if err != nil {
		return err
	}
	return a.emit(check, func(w io.Writer) { fmt.Fprintf(w, "%s is ready\n", check.Node) })
}

// asBlocker turns an error into a reason to wait, unless waiting cannot help. The local node may
// still be starting.
func asBlocker(err error) (blockers []string, _ error) {
	if err == nil || exitCodeOf(err) == exitUsage || errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
			return []string{fmt.Sprintf("the node at %s has not started yet", dial.Addr)}, nil
		}
	}
	return []string{err.Error()}, nil
}

// awaitNodes waits until the named nodes are ready in each selected group.
func (a *app) awaitNodes(ctx context.Context, names []string) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	waited := false
	progress := func(e admin.Event) {
		waited = true
		a.showProgress(e)
	}
	err = drain.Await(ctx, admin.CodeDegraded, progress, func() ([]string, error) {
		return asBlocker(a.checkAwaited(ctx, c, names))
	})
	if err == nil && waited { // or the last line would describe a problem
		a.showProgress(admin.Event{Message: "the nodes are ready"})
	}
	return err
}

func (a *app) checkAwaited(ctx context.Context, node *admin.Client, names []string) error {
	c, err := a.groupClient(ctx, node)
	if err != nil {
		return err
	}
	groups, err := a.selectedGroups(ctx, c)
	if err != nil {
		return err
	}
	unknown := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == allNodes })
	statuses, errs := admin.StatusOfGroups(ctx, groups, false)
	for i, st := range statuses {
		if err := cmp.Or(errs[i], awaitedProblem(st, names)); err != nil {
			return err
		}
		for _, n := range st.Nodes {
			unknown = slices.DeleteFunc(unknown, func(name string) bool { return name == n.Node })
		}
	}
	if len(unknown) > 0 {
		return usageError("--nodes: the cluster has no node %s", unknown[0])
	}
	return nil
}

// awaitedProblem returns why the named nodes of a group are not ready, or nil. It expects an active
// only where one appears without an operator.
func awaitedProblem(st admin.ClusterStatus, names []string) error {
	var notServing error // reported last, because it often follows from the state of another node
	for _, n := range st.Nodes {
		switch {
		case !slices.Contains(names, n.Node) && !slices.Contains(names, allNodes):
		case n.Error != "":
			return fmt.Errorf("%s does not answer yet", n.Node)
		case n.Role == admin.RoleCandidate:
			return fmt.Errorf("%s is still being promoted", n.Node)
		case n.NotServing != "":
			notServing = fmt.Errorf("%s cannot serve: %s", n.Node, n.NotServing)
		case slices.Contains(n.AlarmNames, admin.AlarmRestoredMembers):
			return fmt.Errorf("%s is still adding the members of the restored group %s", n.Node, st.Group)
		case st.Active != "" && admin.ValueOrZero(n.Token).WaitingFor != "":
			return fmt.Errorf("%s does not vote yet", n.Node)
		case st.Active == "" || n.Node == st.Active || n.Role == admin.RoleWitness:
		case n.Link != "stream" || !n.Voter:
			return fmt.Errorf("%s does not follow the active yet", n.Node)
		case syncColumn(st, n) == "no":
			return fmt.Errorf("%s is not in sync yet", n.Node)
		}
	}
	if notServing != nil {
		return notServing
	}
	forecast := admin.ValueOrZero(st.TakeOver)
	shrunk := slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool {
		return n.Node == st.Active && n.Degraded != ""
	})
	unprotected := shrunk && forecast.Enabled && len(forecast.Successors) == 0
	if unprotected && slices.Contains(names, allNodes) {
		return errors.New("no standby has joined the sync set yet")
	}
	if st.LacksActive() && (len(st.Nodes) == 1 || forecast.Enabled) {
		return errors.New("there is no active node yet" + whyNoActive(st))
	}
	return nil
}

// whyNoActive returns the end of a message, if the cause is one for which waiting may not help.
func whyNoActive(st admin.ClusterStatus) string {
	const restore = "replctl restore --in-place --latest"
	isRestore := func(remedy string) bool { return strings.HasSuffix(remedy, restore) }
	if slices.ContainsFunc(st.Remedies, isRestore) {
		return ", and all data nodes are empty; if they have lost their data, run " + restore
	}
	for _, n := range st.Nodes {
		if i := slices.Index(n.AlarmNames, "not-promoted"); i >= 0 && i < len(n.Alarms) {
			return ": " + n.Alarms[i]
		}
	}
	return ""
}
