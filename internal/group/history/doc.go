// Package history tells people what the log of a node holds: frames in words, the epochs of the group, the moment at which a history is to end, whether a receipt is of it, and what was given up and
// can be written again. It changes nothing but by an ordinary write of a salvage.
package history
