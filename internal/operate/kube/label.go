// Package kube labels a node's pod with its role, so that a Kubernetes Service can route to the
// active.
package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Label is the pod label that a Service selects on.
const Label = "repld.io/role"

// Pod identifies a pod and its access to the Kubernetes API.
type Pod struct {
	API     string // URL of the API server
	Account string // service account directory: token, namespace, ca.crt
	Name    string
}

// CurrentPod returns the pod of this process.
func CurrentPod() (Pod, error) {
	name, err := os.Hostname()
	return Pod{API: "https://kubernetes.default.svc", Account: "/var/run/secrets/kubernetes.io/serviceaccount", Name: name}, err
}

// requestTimeout is below the default hook timeout of ten seconds.
const requestTimeout = 8 * time.Second

// SetRoleLabel sets the label. It needs permission to patch the pod.
func (p Pod) SetRoleLabel(ctx context.Context, role string) error {
	account := map[string]string{}
	for _, name := range []string{"token", "namespace", "ca.crt"} {
		b, err := os.ReadFile(filepath.Join(p.Account, name))
		if err != nil {
			return fmt.Errorf("read the service account of this pod: %w", err)
		}
		account[name] = strings.TrimSpace(string(b))
	}
	body, err := json.Marshal(map[string]any{"metadata": map[string]any{"labels": map[string]string{Label: role}}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPatch, fmt.Sprintf("%s/api/v1/namespaces/%s/pods/%s", p.API, account["namespace"], p.Name), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+account["token"])
	req.Header.Set("Content-Type", "application/merge-patch+json")
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(account["ca.crt"])) {
		return fmt.Errorf("%s holds no certificate", filepath.Join(p.Account, "ca.crt"))
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("label pod %s: %w", p.Name, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
		return fmt.Errorf("label pod %s: %s: %s", p.Name, resp.Status, bytes.TrimSpace(why))
	}
	_, _ = io.Copy(io.Discard, resp.Body) // the API server logs an error for an unread reply
	return nil
}
