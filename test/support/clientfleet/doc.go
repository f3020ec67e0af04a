// Package clientfleet runs thousands of clients against repld, or against Valkey with Sentinel. It
// is the load of make bench-fleet, and of the tests that check the same events by counts.
//
// Each [Client] has one connection, a [Kind] and a [Route]. After any error it connects again, with
// a growing, random delay and a full TLS handshake, as client libraries do by default.
// [Fleet.AwaitServed] waits until each client has been served anew, and [Fleet.Verify] looks for
// every acknowledged write. [Events] lists what happens to the [Servers] meanwhile.
package clientfleet
