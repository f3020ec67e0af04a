package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"repld/internal/operate/kube"
)

func (a *app) podRoleCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "pod-role [ROLE]",
		Short: "Label the Kubernetes pod with the node's role, so a Service can select the active",
		Long: `Set the label ` + kube.Label + ` on the current pod. Without ROLE, the command acts as a
hooks.on_role_change program and reads the event from standard input. The pod's service account
needs permission to patch pods. See deploy/kubernetes.yaml.`,
		Example: "  replctl pod-role standby\n  hooks: {on_role_change: [/usr/local/bin/replctl, pod-role]}",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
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
			pod, err := kube.CurrentPod()
			if err != nil {
				return err
			}
			return pod.SetRoleLabel(cmd.Context(), *role)
		},
	}
}
