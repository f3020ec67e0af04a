// Package collection keeps hashes, sets, sorted sets, lists and streams in a state: what a key's meta row holds, and what stands in rows of its own.
//
// A small collection is packed: its elements stand in the meta row, one behind the other, so that a queue that is mostly empty, or a session of ten fields, costs one row. One that grows gets
// an id, and a row for each element under it (kv.ID); its meta row then holds the number of elements and, for some types, bounds. One that shrinks again is packed again.
//
//	meta row   flags u8 · [id] · number of elements · rest          numbers are uvarints, strings have their length before them
//
//	           packed                          rows
//	list       elements                        first u64 · last u64 · loose
//	set        members                         -
//	zset       score f64 · member, in order    lowest · highest: a score and up to 32 bytes of the member
//	hash       field · value [· expires]       -                     with layout.FlagTimes both begin with a time before which no field expires, 8 bytes
//	stream     never                           first, last and highest deleted id · number ever added; one without entries stays
//
//	rows       10 h field     expires · value  h: the first 4 bytes of the hash of field or member, so that a scan survives changes and failovers,
//	           20 h member    -                and a random place is found at once
//	           11 at field    -                a field that expires, by the time at which it does, 8 bytes
//	           30 h member    score f64
//	           31 score member -               the score's bits, so changed that they sort as numbers
//	           40 pos element                  8 bytes, from 2^63 on in steps of 1; an insertion between two appends a fraction
//	           50 ms seq       number · texts  entries of a stream, 8 bytes each
//	           51 group        gid · last delivered · lowest pending · entries read + 1 · pending · next number
//
//	of a gid   01              id of the stream
//	           52 consumer     number
//	           53 ms seq       number · given at · times     pending, of all
//	           54 number       seen at · pending · name      a consumer; number has 4 bytes here
//	           54 number ms seq  -                           pending, of one
//
// A consumer group has an id of its own, so that it can be removed at once, with all that is pending.
//
// Bounds never exclude an element and may be wide. They spare whoever looks for the first one what was removed before it.
//
// Whoever changes what a row holds marks the meta row with a flag of its own, before the first such row: a program that does not know the flag refuses the record by name.
//
// The types here know no clients and no commands. What they read may be a Txn or a View; what they write is a Txn, and Save writes the meta row.
package collection
