// Package rebalance evens out the copies and the actives of a sharded cluster through the admin
// API.
//
//	move copies ─▶ choose the actives ─▶ record them as preferred ─▶ switch over
//
// It counts groups, and knows neither their sizes nor their load. A plan follows from the placement
// alone, so a run can be interrupted and repeated at any point, on any node.
package rebalance
