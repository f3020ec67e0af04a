package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/kube"
)

func (a *app) podUpdateCmd() *cobra.Command {
	var u kube.Updater
	var port uint16
	cmd := &cobra.Command{
		Use:   "pod-update STATEFULSET...",
		Short: "Replace outdated Kubernetes pods without a loss of quorum",
		Long: `Run in a pod until stopped, and replace the outdated pods of the StatefulSets of one cluster. A pod is
evicted only while all others are ready and its node may stop (see may-stop). The Helm chart runs
this command, and keeps Kubernetes from replacing the pods itself.

The command listens on the same port as the nodes, and answers 200 while all pods are up to date and
ready.`,
		Example: "  replctl pod-update db-witness db",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			u.Sets, u.Port, u.Logger = args, strconv.Itoa(int(port)), slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			if u.Pod, err = kube.CurrentPod(); err != nil {
				return err
			}
			l, err := net.Listen("tcp", ":"+u.Port)
			if err != nil {
				return err
			}
			ctx, stop := context.WithCancel(cmd.Context())
			probe := &http.Server{Handler: &u, ReadTimeout: 10 * time.Second}
			served := make(chan error, 1)
			go func() {
				served <- probe.Serve(l)
				stop()
			}()
			u.Run(ctx)
			_ = probe.Close()
			if err := <-served; cmd.Context().Err() == nil {
				return err
			}
			return nil
		},
	}
	cmd.Flags().Uint16Var(&port, "port", 7680, "the nodes' monitoring `port` (admin.http)")
	cmd.Flags().StringVar(&u.Chart, "chart", "", "wait until the StatefulSets have this `value` in their annotation "+kube.ChartAnnotation)
	return cmd
}
