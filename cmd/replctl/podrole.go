package main

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"

	"github.com/spf13/cobra"

	"repld/internal/operate/kube"
)

func (a *app) podRoleCmd() *cobra.Command {
	var watch string
	cmd := &cobra.Command{
		Use:   "pod-role [ROLE]",
		Short: "Label the Kubernetes pod with the node's role, so a Service can select the active",
		Long: `Set the label ` + kube.Label + ` on the current pod. Without ROLE, the command acts as a
hooks.on_role_change program and reads the event from standard input.

With --watch, it runs as a sidecar until it is stopped. The label is "active" while URL returns 200,
and "standby" otherwise. Unlike the hook, this notices a killed node and retries failed updates.

The pod's service account needs permission to patch pods. See deploy/kubernetes.yaml.`,
		Example: `  replctl pod-role --watch http://127.0.0.1:7680/active
  replctl pod-role standby
  hooks: {on_role_change: [/usr/bin/replctl, pod-role]}`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			pod, err := kube.CurrentPod()
			if err != nil {
				return err
			}
			if watch != "" {
				if u, err := url.Parse(watch); err != nil || u.Scheme != "http" || len(args) > 0 {
					return usageError("pod-role: --watch takes a URL like http://127.0.0.1:7680/active, and no ROLE")
				}
				pod.WatchRole(cmd.Context(), watch, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
				return nil
			}
			var event struct {
				Event struct {
					Attrs struct {
						New string `json:"new"`
					} `json:"attrs"`
				} `json:"event"`
			}
			role := &event.Event.Attrs.New
			if len(args) > 0 {
				*role = args[0]
			} else if err := json.NewDecoder(a.in).Decode(&event); err != nil {
				return fmt.Errorf("read hook event: %w", err)
			}
			if *role == "" {
				return usageError("pod-role: no role specified")
			}
			return pod.SetRoleLabel(cmd.Context(), *role)
		},
	}
	cmd.Flags().StringVar(&watch, "watch", "", "keep the label current by polling this `URL`, the node's /active")
	return cmd
}
