// Package kube is what repld's pods need from the Kubernetes API: it labels a pod with its node's
// role, so that a Service can route to the active, replaces outdated pods without a loss of
// quorum, and reads and writes Secrets and the annotations of claims.
package kube

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
)

// Label is the pod label that a Service selects on.
const Label = "repld.io/role"

// Pod identifies a pod and its access to the Kubernetes API.
type Pod struct {
	API     string // URL of the API server
	Account string // service account directory: token, namespace, ca.crt
	Name    string
}

// CurrentPod returns the pod of this process. Kubernetes promises a valid certificate of the API
// server only for the address in the environment, so the name of its Service is a last resort.
func CurrentPod() (Pod, error) {
	host := cmp.Or(os.Getenv("KUBERNETES_SERVICE_HOST"), "kubernetes.default.svc")
	port := cmp.Or(os.Getenv("KUBERNETES_SERVICE_PORT"), "443")
	name, err := os.Hostname()
	return Pod{
		API:     "https://" + net.JoinHostPort(host, port),
		Account: "/var/run/secrets/kubernetes.io/serviceaccount",
		Name:    name,
	}, err
}

// SetRoleLabel sets the label. It needs permission to patch the pod.
func (p Pod) SetRoleLabel(ctx context.Context, role string) error {
	patch := object{"metadata": object{"labels": object{Label: role}}}
	if err := p.call(ctx, http.MethodPatch, coreAPI, "pods/"+p.Name, patch, nil); err != nil {
		return fmt.Errorf("label pod %s: %w", p.Name, err)
	}
	return nil
}
