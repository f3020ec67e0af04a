// Package certs implements mutual TLS between nodes. It also creates a cluster's certificate
// authority (CA) and issues node certificates.
//
//	CA ──signs──▶ certificate of node a   SAN URI repld://CLUSTER/node/a, SAN DNS a
//	   ──signs──▶ certificate of node b   …
//
// Clients have a separate CA (Request.Clients). Its certificates name no node and cannot be used as
// server certificates.
//
// Guarantees:
//
//   - Both ends use TLS 1.3 and present a certificate from the CA. Session resumption is disabled,
//     because it would skip certificate verification.
//   - A certificate is valid only for the node that it names. The dialer checks the name of the
//     node that it dials, and both ends check the name that the peer claims in the preface
//     (Conn.Verify). A stolen certificate cannot impersonate a different node.
//   - A private key is read only from a file that only its owner can read. New files have mode 0600
//     and never overwrite existing ones, except that Renew atomically replaces a certificate (never
//     a key).
//   - Changed files are reloaded while the node runs. If they are invalid, the error is reported
//     and the previous certificates remain in use.
//
// A URI with the cluster and node names identifies a node. For a CA that does not issue such URIs,
// a DNS name equal to the node name is accepted too. That CA must then not issue those names to any
// other party.
package certs
