// Package hooks runs operator-supplied programs in response to events on a node.
//
// A hook runs without a shell, in its own process group, and receives one JSON object on standard
// input. Its environment has only PATH and three REPLD_… variables. At its timeout the whole
// process group is killed, so neither a hung hook nor its children can block the node for longer.
// Its output is saved in the node's journal, up to a limit.
package hooks
