// Package drain prepares a node for a planned stop, through its admin socket: it waits until the
// node may stop, reserves that stop, and moves the active roles away. Every step can be repeated.
package drain
