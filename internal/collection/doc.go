// Package collection implements hashes, sets, sorted sets, lists and streams on top of package kv,
// and defines their storage format.
//
// A small collection is packed: its elements are stored in the key's meta row, so a nearly empty
// queue or a session with ten fields takes one row. A collection that grows is unpacked: it gets a
// kv.ID, and each element gets a row under that ID. The meta row then holds the element count and,
// for some types, bounds. A collection that shrinks is packed again.
//
// # Format
//
// Numbers are uvarints unless a size is given, and strings are length-prefixed. A meta row is flags
// u8 · [id] · element count · rest, where rest is:
//
//	type    packed                      unpacked
//	list    elements                    first u64 · last u64 · count of fractional positions
//	set     members                     -
//	zset    score f64 · member, sorted  lowest · highest: up to 32 bytes of score · member
//	hash    field · value [· expiry]    -
//	stream  never packed                first, last and highest deleted ID · entries added
//
// With layout.FlagTimes, the rest of a hash begins with an 8-byte time before which no field
// expires. A stream continues to exist when it has no entries.
//
// An unpacked collection has these rows:
//
//	name             value                         purpose
//	10 h field       expiry · value                hash field
//	11 at(8) field   -                             fields by expiry time
//	20 h member      -                             set member
//	30 h member      score f64                     sorted set member
//	31 score member  -                             members by score, in a sortable encoding
//	40 pos           element                       list element
//	50 ms(8) seq(8)  count · fields and values     stream entry
//	51 group         gid · last delivered ·        consumer group
//	                   lowest pending ·
//	                   entries read + 1 ·
//	                   pending count ·
//	                   next consumer number
//
// h is the first 4 bytes of the hash of the field or member. It keeps scan cursors valid across
// changes and failovers, and lets one seek find a random element. pos has 8 bytes and starts at
// 2^63, in steps of 1. An insertion between two elements appends a fraction.
//
// A consumer group has its own ID (gid), so that it can be removed in constant time with all its
// pending entries. Its rows are:
//
//	01                   ID of the stream
//	52 consumer          number                                   consumers by name
//	53 ms seq            number · delivery time · delivery count  pending entry
//	54 number(4)         last seen · pending count · name         consumer
//	54 number(4) ms seq  -                                        pending entries by consumer
//
// Bounds include every element, but need not be tight. They let a search for the first element
// start after the tombstones of removed ones.
//
// A change to the format of a row requires a new flag in the meta row, set before the first such
// row is written. Versions that do not know the flag then reject the record with a version error.
//
// The types in this package are independent of clients and commands. They read from a Txn or a View
// and write to a Txn. After a change, Save must be called to write the meta row.
package collection
