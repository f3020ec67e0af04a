package main

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/x509"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/certfiles"
	"repld/internal/operate/certs"
)

func (a *app) certsCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "certs",
		Short: "Manage the certificates for mutual TLS between nodes",
		Long: `Nodes use TLS 1.3 and authenticate each other with certificates from one certificate authority (CA).
Each certificate names its node. These commands work on files and do not contact a node. Each node
needs ca.crt, NAME.crt and NAME.key. Keep ca.key off the nodes: anyone who has it can impersonate a
node.`,
		Example: `  replctl certs init shop --dir ca
  replctl certs issue a b c --dir ca
  replctl certs list --dir ca
  replctl certs renew a --dir ca      # then copy a.crt to the node; no restart is needed`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	dir := cmd.PersistentFlags().String("dir", ".", "`directory` of the CA's files")
	cmd.AddCommand(a.certsInitCmd(dir), a.certsIssueCmd(dir), a.certsRenewCmd(dir), a.certsListCmd(dir))
	return cmd
}

// addCertFlags adds the flags that init, issue and renew share.
func addCertFlags(cmd *cobra.Command, r *certs.Request, valid time.Duration, key bool) {
	cmd.Flags().DurationVar(&r.Lifetime, "valid", valid, "lifetime")
	if key {
		cmd.Flags().StringVar(&r.Algorithm, "key", certs.Ed25519, "key algorithm: ed25519, or p256 for software that does not support ed25519")
	}
}

func (a *app) certsInitCmd(dir *string) *cobra.Command {
	var r certs.Request
	cmd := &cobra.Command{
		Use: "init CLUSTER", Short: "Create a cluster's CA: ca.crt and ca.key",
		Long:    "Create a certificate authority (CA) for the nodes of CLUSTER. Existing files are not overwritten.\nAll files have mode 0600.",
		Example: "  replctl certs init shop --dir ca",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			r.Dir, r.Cluster = *dir, args[0]
			c, err := certs.InitCA(r)
			if err != nil {
				return err
			}
			return a.emitCerts([]certRow{a.newCertRow(filepath.Join(*dir, certs.CACert), c)})
		},
	}
	addCertFlags(cmd, &r, certs.CALifetime, true)
	cmd.Flags().BoolVar(&r.Clients, "clients", false, "create the CA for clients (client.tls_ca); certs issue then creates client certificates with it")
	return cmd
}

func (a *app) certsIssueCmd(dir *string) *cobra.Command {
	var r certs.Request
	cmd := &cobra.Command{
		Use: "issue NODE...", Short: "Issue node keys and certificates: NODE.key and NODE.crt",
		Long:    "Create a key and a certificate for each NODE, signed by the CA in --dir. Existing files are not\noverwritten; use certs renew to replace a certificate.",
		Example: "  replctl certs issue a b c --dir ca\n  replctl certs issue d --dir ca --valid 2160h --host db4.example.com --host 192.0.2.14",
		Args:    cobra.MinimumNArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return a.writeNodeCerts(r, *dir, args, certs.Issue) },
	}
	addCertFlags(cmd, &r, certs.NodeLifetime, true)
	cmd.Flags().StringSliceVar(&r.Hosts, "host", nil, "host name or `address` at which clients reach the node, for host name verification; repeatable")
	return cmd
}

func (a *app) certsRenewCmd(dir *string) *cobra.Command {
	var r certs.Request
	cmd := &cobra.Command{
		Use: "renew NODE...", Short: "Renew node certificates, keeping their keys",
		Long: `Atomically replace NODE.crt with a new certificate for the existing key. A running node reloads a
changed file within seconds, or immediately on SIGHUP. Its connections stay open.`,
		Example: "  replctl certs renew a --dir ca",
		Args:    cobra.MinimumNArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return a.writeNodeCerts(r, *dir, args, certs.Renew) },
	}
	addCertFlags(cmd, &r, certs.NodeLifetime, false)
	cmd.Flags().StringSliceVar(&r.Hosts, "host", nil, "replace the host names and `addresses` in the certificate; repeatable (default: keep them)")
	return cmd
}

func (a *app) writeNodeCerts(r certs.Request, dir string, nodes []string, do func(certs.Request) (*x509.Certificate, error)) error {
	var rows []certRow
	for _, node := range nodes {
		r.Dir, r.Node = dir, node
		c, err := do(r)
		if err != nil {
			return err
		}
		rows = append(rows, a.newCertRow(filepath.Join(dir, node+".crt"), c))
		if !certfiles.NamesHost(c) && anyCertNamesHost(dir) {
			_, _ = fmt.Fprintf(a.err, `warning: unlike other certificates of this CA, %[1]s.crt has no address, so TLS clients will reject it.
  Add its address, and the virtual IP if there is one: replctl certs renew %[1]s --dir %[2]s --host HOST
  Or write all files of a new node: replctl init CLUSTER --add %[1]s=HOST
`, node, dir)
		}
	}
	return a.emitCerts(rows)
}

func anyCertNamesHost(dir string) bool {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.crt"))
	return slices.ContainsFunc(paths, func(path string) bool {
		chain, _ := certs.ReadCerts(path)
		return slices.ContainsFunc(chain, certfiles.NamesHost)
	})
}

func (a *app) certsListCmd(dir *string) *cobra.Command {
	return &cobra.Command{
		Use: "list [FILE...]", Short: "List certificates with their names and expiry dates",
		Long: `List the certificates in the given files, or all *.crt in --dir. The exit code is 0 if all are valid
for another 30 days, 3 if one expires sooner or has expired, and 1 if a file cannot be read.`,
		Example: "  replctl certs list --dir ca\n  replctl certs list /etc/repld/tls/a.crt -o json",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				found, err := filepath.Glob(filepath.Join(*dir, "*.crt"))
				if err != nil {
					return err
				}
				if len(found) == 0 {
					return fmt.Errorf("no *.crt in %s", *dir)
				}
				args = found
			}
			rows := []certRow{}
			code := exitOK
			for _, path := range args {
				all, err := certs.ReadCerts(path)
				if err != nil {
					return err
				}
				for _, c := range all {
					row := a.newCertRow(path, c)
					if row.Left < certfiles.ExpiryWarning {
						code = exitDegraded
					}
					rows = append(rows, row)
				}
			}
			if err := a.emitCerts(rows); err != nil {
				return err
			}
			return exitSilently(code)
		},
	}
}

// certRow is one certificate as it is shown.
type certRow struct {
	File     string        `json:"file"`
	Kind     string        `json:"kind"` // authority, node or client
	Names    []string      `json:"names"`
	Key      string        `json:"key"`
	Serial   string        `json:"serial"`
	NotAfter time.Time     `json:"not_after"`
	Left     time.Duration `json:"left_ns"`
}

func (a *app) newCertRow(path string, c *x509.Certificate) certRow {
	kind, names := "node", certs.Names(c)
	switch {
	case c.IsCA:
		kind, names = "authority", []string{c.Subject.CommonName}
	case slices.Equal(c.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}):
		kind, names = "client", []string{c.Subject.CommonName}
	}
	return certRow{File: path, Kind: kind, Names: slices.Compact(names), Key: keyAlgorithmName(c), Serial: fmt.Sprintf("%x", c.SerialNumber), NotAfter: c.NotAfter.UTC(), Left: c.NotAfter.Sub(a.now())}
}

func keyAlgorithmName(c *x509.Certificate) string {
	switch k := c.PublicKey.(type) {
	case ed25519.PublicKey:
		return certs.Ed25519
	case *ecdsa.PublicKey:
		return strings.ToLower(k.Curve.Params().Name)
	}
	return c.PublicKeyAlgorithm.String()
}

func (a *app) emitCerts(rows []certRow) error {
	return a.emit(rows, func(w io.Writer) {
		var cells [][]string
		for _, r := range rows {
			left := fmt.Sprintf("%.0f days", r.Left.Hours()/24)
			switch {
			case r.Left <= 0:
				left = "EXPIRED"
			case r.Left < certfiles.ExpiryWarning:
				left += ", renew"
			}
			cells = append(cells, []string{r.File, r.Kind, strings.Join(r.Names, " "), r.Key, r.NotAfter.Format(time.RFC3339), left})
		}
		writeTable(w, []string{"FILE", "KIND", "NAMES", "KEY", "EXPIRES", "REMAINING"}, cells)
	})
}
