// Package groupmove moves one member of a group to another node through the admin API.
//
//	add the target ─▶ switch over, if the source is active ─▶ remove the source ─▶ delete its copy
//
// A move has no state of its own. The group's membership records that the target replaces the
// source, and the remaining steps follow from it. A move can therefore be interrupted and repeated
// at any point, on any node, and the active refuses a second one meanwhile.
package groupmove
