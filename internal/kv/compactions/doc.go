// Package compactions schedules Pebble's compactions. Under write load it defers them until the
// backlog slows down reads.
package compactions
