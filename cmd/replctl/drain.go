package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

func (a *app) mayStopCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "may-stop [NODE]",
		Short: "Check whether a node may stop now",
		Long: `Check whether every group of NODE (default: the local node) would keep its quorum and commit writes
without it. Nodes that do not answer or have not caught up count as down. The exit code is 0 if the
node may stop, and 5 if not. The monitoring port has the same check at /may-stop.

The answer reserves nothing, so two nodes that ask at once can both get a yes. Use replctl drain to
exclude that.`,
		Example: "  replctl may-stop\n  replctl may-stop b -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withWholeNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				check, err := checkStop(ctx, c, strings.Join(args, ""))
				if err != nil {
					return err
				}
				if err := a.emit(check, func(w io.Writer) { stopCheckText(w, check) }); err != nil || check.MayStop {
					return err
				}
				return exitSilently(exitRefused)
			})
		},
	}
}

func stopCheckText(w io.Writer, check admin.StopCheck) {
	if check.MayStop {
		fmt.Fprintf(w, "%s may stop\n", check.Node)
		return
	}
	fmt.Fprintf(w, "%s may not stop:\n", check.Node)
	for _, why := range check.Objections() {
		fmt.Fprintf(w, "  %s\n", escape.Line(why))
	}
}

func (a *app) drainCmd() *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Wait until the local node may stop, and keep the others from stopping",
		Long: `Wait until the local node may stop (see may-stop), reserve the stop, and switch over in every group
of which it is the active. The node keeps replicating and voting, but receives no failback.

Until the node restarts, or until --cancel, no other node of its groups is told that it may stop.
The command can therefore run on all nodes at once. If --timeout passes first, it releases what it
has reserved, and the exit code is 5.

Some nodes can never stop without an interruption, such as a single node. Stop them without drain.`,
		Example: "  replctl drain && systemctl restart repld && replctl wait\n  replctl drain --cancel",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withWholeNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				if cancel {
					return a.cancelDrain(ctx, c)
				}
				return a.drainNode(ctx, c)
			})
		},
	}
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end the drain without a restart")
	return cmd
}

// drainNode drains the local node. If that fails, it releases what it has reserved.
func (a *app) drainNode(ctx context.Context, c *admin.Client) error {
	var check admin.StopCheck
	id, requested := fmt.Sprintf("%016x", rand.Uint64()), false
	err := a.retryWhileBlocked(ctx, exitRefused, func() (blockers []string, err error) {
		// Ask first: a request is audited, and blocks other nodes while it is checked.
		if check, err = checkStop(ctx, c, ""); err != nil || !check.MayDrain() {
			if slices.ContainsFunc(check.Groups, func(g admin.GroupStopCheck) bool { return g.Alone }) {
				err = admin.RefusedErrorf("%s; to accept that, stop it without a drain", strings.Join(check.Objections(), "; "))
			}
			return check.Objections(), err
		}
		requested = true
		if check, err = admin.Drain.Call(ctx, c, admin.DrainRequest{ID: id}, nil); err != nil || !check.MayDrain() {
			return check.Objections(), err
		}
		return a.giveUpActives(ctx, c, check)
	})
	if err == nil {
		return a.emit(check, func(w io.Writer) { fmt.Fprintf(w, "%s is drained and may stop\n", check.Node) })
	}
	if requested {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		if _, failed := releaseDrain(ctx, c, id); failed != nil {
			fmt.Fprintf(a.err, "WARNING: the node may still be drained: %v; run replctl drain --cancel\n", failed)
		}
	}
	return err
}

// releaseTimeout limits the release of a drain that has failed.
const releaseTimeout = 5 * time.Second

// giveUpActives suspends the failback to a node and switches over wherever it is the active. It
// returns a blocker for each such group, because the check must be repeated with the new active.
func (a *app) giveUpActives(ctx context.Context, c *admin.Client, check admin.StopCheck) (blockers []string, err error) {
	err = forEachDataGroup(ctx, c, check, func(g admin.GroupStopCheck, c *admin.Client) error {
		if a.suspendFailback(ctx, c, check.Node); g.Successor == "" {
			return nil
		}
		out, err := admin.Switchover.Call(ctx, c, admin.SwitchoverRequest{To: g.Successor, Reason: "node " + check.Node + " is drained"}, nil)
		if err != nil {
			blockers = append(blockers, fmt.Sprintf("group %s: %v", g.Group, err))
		} else {
			blockers = append(blockers, fmt.Sprintf("group %s has switched over to %s", g.Group, out.Node))
		}
		return nil
	})
	return blockers, err
}

func (a *app) cancelDrain(ctx context.Context, c *admin.Client) error {
	check, err := releaseDrain(ctx, c, "")
	if err != nil {
		return err
	}
	return a.emit(check, func(w io.Writer) { fmt.Fprintf(w, "%s is not drained\n", check.Node) })
}

// releaseDrain ends the drain with the given id, or all if that is "". Once none is left, it
// resumes the failback to the local node.
func releaseDrain(ctx context.Context, c *admin.Client, id string) (admin.StopCheck, error) {
	check, err := admin.Drain.Call(ctx, c, admin.DrainRequest{ID: id, Cancel: true}, nil)
	if err != nil || check.Drained {
		return check, err
	}
	return check, forEachDataGroup(ctx, c, check, func(g admin.GroupStopCheck, c *admin.Client) error {
		if g.Alone {
			return nil
		}
		_, err := admin.ChangeFailback.Call(ctx, c, admin.FailbackRequest{Undrain: check.Node}, nil)
		if exitCodeOf(err) == exitUsage {
			return nil // an active of an older release suspends no failback
		}
		return err
	})
}

// forEachDataGroup calls fn for each running group of check whose data the node holds.
func forEachDataGroup(ctx context.Context, c *admin.Client, check admin.StopCheck, fn func(admin.GroupStopCheck, *admin.Client) error) error {
	names, err := c.Groups(ctx)
	if err != nil {
		return err
	}
	for _, g := range check.Groups {
		to := c
		if names != nil {
			to = c.ForGroup(g.Group)
		}
		if g.Role != admin.RoleWitness && g.Role != "" && !g.New {
			err = errors.Join(err, fn(g, to))
		}
	}
	return err
}

// withWholeNode is like withNode, for a command that always covers all groups.
func (a *app) withWholeNode(ctx context.Context, fn func(context.Context, *admin.Client) error) error {
	if a.group != "" {
		return usageError("this command covers all groups of the node: omit --group")
	}
	return a.withNode(ctx, fn)
}

// checkStop asks whether node, or the local node if that is "", may stop.
func checkStop(ctx context.Context, c *admin.Client, node string) (admin.StopCheck, error) {
	check, err := admin.MayStop.Call(ctx, c, admin.StopQuery{Node: node})
	if exitCodeOf(err) == exitUsage && admin.ReasonOf(err) != admin.ReasonNoGroup {
		err = usageError("the local node runs an older release without this check; stop it without a drain, one node at a time, " +
			"once replctl may-stop NODE on an upgraded node allows it or, if none can tell, once replctl status succeeds here")
	}
	return check, err
}

// retryInterval is the mean pause of retryWhileBlocked. It varies, so that two drains that have
// refused each other do not meet again.
const retryInterval = 500 * time.Millisecond

// retryWhileBlocked repeats try until it fails or returns no blockers, and shows them when they
// change. If ctx ends first, the error has the last blockers and the given exit code.
func (a *app) retryWhileBlocked(ctx context.Context, code int, try func() (blockers []string, err error)) error {
	last := "the check did not finish"
	for {
		blockers, err := try()
		if err == nil && len(blockers) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return &exitCodeError{code: code, err: fmt.Errorf("stopped waiting: %s", last)}
		}
		if err != nil {
			return err
		}
		if text := strings.Join(blockers, "; "); text != last {
			last = text
			a.showProgress(admin.Event{Message: "waiting: " + text})
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryInterval/2 + rand.N(retryInterval)):
		}
	}
}
