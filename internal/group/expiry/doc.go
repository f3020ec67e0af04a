// Package expiry deletes expired keys, hash fields and results of idempotent writes, as well as the
// rows of collections that no key references.
//
// Only the active deletes them, with ordinary log records. Readers hide a key as soon as it
// expires, so the deletion rate affects only how long expired keys use space.
package expiry
