// Package compactions decides when Pebble may compact: it puts that off while clients write, until reads suffer from it.
package compactions
