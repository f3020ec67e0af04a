// Package aging checks that the cost of commands depends neither on how much was deleted before
// nor on the keys that they do not touch (R27). It compares counts, never times.
package aging
