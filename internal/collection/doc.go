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
//	zset    score f64 · member, sorted  lowest · highest: prefixes of score · member
//	hash    field · value [· expiry]    -
//	stream  never packed                first, last and highest deleted ID · entries added
//
// With layout.FlagTimes, the rest of a hash begins with an 8-byte time before which no field
// expires. A stream continues to exist when it has no entries.
//
// An unpacked collection has these rows:
//
//	name             value                         purpose
//	08 number        level u8 · last · entries     node of the count index
//	09 end           start                         removed range of row names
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
// changes and failovers, and lets a few seeks find a random one. pos has 8 bytes and starts at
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
// start after the tombstones of removed ones. Those of a sorted set have at most 32 bytes before
// state version 4.
//
// A change to the format of a row requires a new flag in the meta row, set before the first such
// row is written. Versions that do not know the flag then reject the record with a version error.
//
// # Count index
//
// From state version 3, a B+-tree divides the rows 31 of a sorted set, or 40 of a list, into ranges
// and counts them. A rank is the sum of the counts left of one path, plus a scan of one range:
//
//	node 0, level 1               ["" 170 | "m" 150]
//	                               /              \
//	nodes 1 and 2, level 0   ["" 90 | "f" 80]   ["" 70 | "t" 80]
//
// Node 0 is the root, and only there is last set: the highest node number so far. An entry is
// bound · count · ref. The bound is a prefix of a row name without the kind, and is empty in a
// node's first entry. ref is the number of a child. At level 0 it is 1 if the range consists of
// consecutive whole list positions, and otherwise 0. Counts are exact. They are
// positive, except that releases up to 0.4.0 could write an empty range, and then leave a node that
// has only such ranges without a parent.
//
// A collection has no index if it has at most layout.MaxUncounted elements, or if it is a list
// without gaps and fractions. For any other, a missing root stands for a single range. BuildIndex
// splits ranges off the front of the last one, so an index is valid at each step of its conversion.
//
// # Removed ranges
//
// From state version 4, a record that removes a long run of elements writes one row 09 instead of
// deleting theirs (R27). It sets layout.FlagRemoved, and the count, bounds and count index change
// at once. The rows 31, 40 or 50 with names in [start, end) then do not exist for readers
// ([LiveRows]). Neither does a row 30 whose score and member name such a row 31.
//
// Ranges do not overlap. The write of a row inside one splits it. [SweepRemoved] deletes the rows,
// moves the start, and finally clears the flag; until then the collection is not packed again. The
// flag without a row 09 is valid. The stored byte count includes the rows until they are deleted.
//
// # Long members
//
// From state version 5, a field or member may be longer than layout.MaxShortMember (64 KiB). Its
// collection gets layout.FlagLongMembers, and stays unpacked. The member moves into the value
// of its element row, whose name has d, its SHA-256 digest. Index rows refer to that name:
//
//	name                    value
//	10 ^h(d) d              field · expiry · value
//	11 at(8) 10 ^h(d) d     10 ^h(d) d
//	20 ^h(d) d              member
//	30 ^h(d) d              member · score f64 · label
//	31 score prefix label   name of the row 30
//
// The inverted hash tells these rows from those of a short member that equals d. A record that
// removes a long member names it in a layout.NoteMember.
//
// prefix is the first 512 bytes of the member. A longer one would fill Pebble's index blocks when
// members share it. The label, usually 16 bytes, is chosen on insertion so that the row falls
// between those of the member's neighbors. The rows 31 are therefore in the order of their members,
// and ranks, bounds and removed ranges need not know of labels. If a short member's usual row 31
// would be out of order among rows with labels, it gets one too, after the score in its row 30.
//
// # Use
//
// The types in this package are independent of clients and commands. They read from a Txn or a View
// and write to a Txn. After a change, Save must be called to write the meta row.
package collection
