// Package history lets operators inspect a node's log. It describes frames, lists the group's
// epochs and checks receipts. It changes nothing.
package history
