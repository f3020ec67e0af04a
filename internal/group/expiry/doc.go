// Package expiry removes what is due: keys, fields of hashes, results by id, and the rows of collections that no key holds any more.
//
// The active alone decides that, by ordinary records. Readers hide keys from the moment they are due, so the pace only bounds how long dead keys take space.
package expiry
