// Package history lets operators inspect a node's log. It describes frames, lists the group's
// epochs, resolves point-in-time recovery targets, checks receipts, and salvages quarantined
// writes. Only a salvage changes data, and it uses ordinary writes.
package history
