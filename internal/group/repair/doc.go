// Package repair mends what a disk has lost with what the peers still have (R8): a Repairer opens a damaged log, a Scrubber reads log and state of a running node now and then, so that damage is
// found while somebody can help.
package repair
