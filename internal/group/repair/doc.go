// Package repair repairs disk damage with data from peers (R8). A [Repairer] opens a damaged log at
// startup. A [Scrubber] periodically reads the log and the state of a running node, to find damage
// while a peer still has the data.
package repair
