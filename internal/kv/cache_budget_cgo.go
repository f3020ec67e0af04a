//go:build cgo

package kv

// pebbleUsesMalloc says whether Pebble's blocks and memtables are outside Go's heap.
const pebbleUsesMalloc = true
