// Package vip moves the virtual IP address at which clients reach the active.
//
// repld has no privilege to configure the host's network. A small helper, repld-address, does. It
// holds one address on one interface, both fixed by its own command line, for as long as the local
// node renews it every RenewInterval:
//
//	repld (Client) ─ hold, drop ─▶ socket ─▶ repld-address (Serve) ─ Interface ─▶ kernel
//
// An address that is not renewed expires after Lifetime, so the kernel removes it even if both
// programs are killed or frozen. If only repld exits, its connection closes and the helper removes
// the address immediately.
package vip

import "time"

const (
	Lifetime      = 3 * time.Second // address lifetime in the kernel, which counts whole seconds
	RenewInterval = time.Second
)
