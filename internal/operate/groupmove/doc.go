// Package groupmove moves one member of a group to another node through the admin API.
//
//	add the target ─▶ switch over, if the source is active ─▶ remove the source ─▶ delete its copy
//
// A move has no state of its own. The remaining steps follow from the group's membership, so a move
// can be interrupted and repeated at any point, on any node.
package groupmove
