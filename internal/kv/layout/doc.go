// Package layout is the bytes of a state: its rows, and the effects on them that records of the log hold. It opens no file.
//
// # Rows
//
// Every key of Pebble begins with its class. Numbers in keys are big endian, so that rows sort by them.
//
//	00 'p'                      -> version u8 · epoch u64 · LSN u64 · chain hash u64     applied position
//	00 'd'                      -> 16 × space u8                                         where the databases stand; absent: each in the space of its number
//	00 'n' [space]              -> u64                                                   number of user keys in space 0, or another
//	00 'i'                      -> u64                                                   id of the next collection
//	01 userkey                  -> head u8 · uvarint expireAt · value                    meta row: what the key holds
//	02 00 id name               -> …                                                     rows of collections
//	03 expireAt(8) userkey      -> empty                                                 expiry index
//	04 id                       -> version u8 · expireAt u64 · hash u64 · reply          result of the write with that id
//	05 expireAt(8) id           -> empty                                                 when it may go
//	06 00 id                    -> empty                                                 a collection that no key holds any more
//	07 's' sha1(20)             -> uvarint number · source                               a script that clients have run; the lowest number goes first
//	07 'f' library              -> uvarint 0 · source                                    a library of functions
//	07 'c' function             -> uvarint 0 · sha1(20) of that source · library         where a function is, by its lower-case name
//	10 space userkey            -> as 01                                                 meta rows of spaces other than 0 …
//	11 expireAt(8) space userkey -> empty                                                … and their expiry index
//	12 expireAt(8) space userkey -> empty                                                a hash, of any space, of which no field expires before
//
//	head: high half version (0), low half Type.   expireAt: unix milliseconds, 0 = never.
//	id of a collection: its length in bytes u8 · these bytes, big endian, the first not 0.
//
// User keys stand unescaped, so they iterate in byte order. A group has its own directory and its own Pebble, so rows need no group prefix.
//
// A database stands in a space: 0 to 15 have those of their numbers, until SWAPDB exchanges two, or FLUSHDB gives a large one an empty space. Then no row of a key is written. What stands in a space that no
// database has is removed by the active later (Abandoned, DropAbandoned). In memory a key is known by its meta row's name, which tells the space.
//
// A string's value is the string. A long one (TypeLong) may stand in rows 02 instead, in chunks of 64 KiB, each named 60 · its number u32. They come by records of their own, before the key takes them (Upload),
// so that no record is long. Its meta row: flags · id · uvarint number of chunks · uvarint length of the last one.
//
// The value of another type begins with flags, and with FlagRows an id: then the elements are rows 02 of that id, each with a kind as the first byte of its name
// (NameOwner and what follows it). What they hold is package collection's. An id is used once: deleting a key writes one row 06, however large the collection is, and the active sweeps its rows
// later by records of their own (Garbage, Sweep). Row 00 of an id names its key, so neither a rename nor a MOVE to another database moves elements. The second byte is 00: ids are those of all databases.
//
// With FlagTimes fields of a hash expire. Behind their number stands a time before which none does, and a row 12 has it as well: by that the active finds hashes with fields to be removed (DueFields).
//
// The version of the applied position is 2 from the first record with collections on: a program that knows none refuses the state by name.
//
// # Effects
//
// The payload of a wal.KindEffects record:
//
//	+-----------+--------------------------------------------------------------+
//	| uvarint n | n operations, each in the encoding of Pebble's batches:      |
//	|           |   kind u8 · uvarint length · key [· uvarint length · value]  |
//	+-----------+--------------------------------------------------------------+
//
// Kinds are 0 (delete), 1 (set) and 15 (range delete, value = exclusive end), for rows of classes 01, 03, 04 and 05; the only range
// is [01, 04), everything that users put: results by id stay, so that a FLUSHALL between two tries of a write does not make it happen
// twice. A record that changes the number of keys carries one more operation, the last, which sets the row
// 00 'n'. Anything else is refused (ErrBadEffects), so a payload can neither move the applied position nor smuggle in
// what a later version writes.
//
// Records that collections, scripts, garbage or other databases than 0 have a part in are wal.KindEffects2. They hold the same operations on more classes, in an order of their own:
//
//	notes      kind 7e                      for those who read the log, by a letter: noteKey … Others are passed over
//	ranges     kind 0f                      all that users put, or one id
//	rows       kind 0, 1                    00 'd', classes 01 to 07 and 10 to 12, ascending, each once
//	system     kind 1                       00 'i', 00 'n', 00 'n' space
//
// The active writes the first of them when every data node has spoken a version of the protocol that knows them; until then one step back is possible.
package layout
