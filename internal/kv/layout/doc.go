// Package layout defines the encoding of a state's rows (its Pebble key-value pairs), and of the
// effects on them that log records contain. It performs no I/O.
//
// # Rows
//
// Every Pebble key begins with a class byte. Numbers in keys are big-endian, so that rows sort by
// them. In the table, ks is a one-byte keyspace ID.
//
//	key                        value                               purpose
//	00 'p'                     version u8 · epoch u64 ·            applied position
//	                             LSN u64 · chain hash u64
//	00 'd'                     16 × ks                             database mapping
//	00 'n' [ks]                u64                                 key count (ks omitted if 0)
//	00 'i'                     u64                                 next collection ID
//	01 userkey                 head u8 · uvarint expireAt · value  meta row of a key
//	02 00 id name              see package collection              collection row
//	03 expireAt(8) userkey     empty                               expiry index
//	04 writeID                 version u8 · expireAt u64 ·         idempotent write result
//	                             hash u64 · [request u64] · reply
//	05 expireAt(8) writeID     empty                               result expiry index
//	06 00 id                   empty                               unreferenced collection
//	07 's' sha1(20)            uvarint number · source             script
//	07 'f' library             uvarint 0 · source                  function library
//	07 'c' function            uvarint 0 · sha1(20) of the         index by lower-case name
//	                             source · library
//	07 'o' name                uvarint 0 · value                   replicated setting
//	07 'r' id                  00                                  collection with removed ranges
//	07 'u' name                uvarint 0 · ACL rules               replicated user
//	07 'v'                     version u8                          state version, from 3 on
//	10 ks userkey              as for 01                           meta row, ks other than 0
//	11 expireAt(8) ks userkey  empty                               expiry index for class 10
//	12 expireAt(8) ks userkey  empty                               hash field expiry index
//
//	head      version (0) in the high four bits, Type in the low four
//	expireAt  Unix milliseconds; 0 means never
//	id        length u8 · big-endian bytes without leading zeros
//	request   only in a result of version 2
//	number    eviction order of a script, lowest first; 0 means permanent
//
// User keys are not escaped, so they iterate in byte order. Each group has its own directory and
// Pebble instance, so rows need no group prefix.
//
// Each database maps to a keyspace. Without a row 00 'd', databases 0 to 15 use the keyspaces of
// the same numbers. SWAPDB exchanges two keyspaces, and FLUSHDB assigns an empty keyspace to a
// large database; neither rewrites any key. The active later deletes the keys of unmapped keyspaces
// (Abandoned, DropAbandonedKey). In memory, a key is identified by the Pebble key of its meta row,
// which includes the keyspace.
//
// A string is stored in its meta row. A large one (TypeLargeString) may instead be stored in class
// 02, in chunks named 60 · index u32. To keep records small, separate records can write the chunks
// before the key refers to them (Upload). The meta row holds flags · id · uvarint number of chunk
// rows, and then:
//
//	version 2   uvarint length of the last chunk      all chunks of 64 KiB exist and never change
//	FlagSparse  uvarint length · log2(chunk size) u8  missing bytes are zeros; a record that
//	                                                  changes a chunk also writes the meta row
//
// The value of any other type begins with flags. With FlagRows an ID follows, and the elements are
// the class 02 rows of that ID. The first byte of a row's name is its kind (NameOwner and the
// following constants), and package collection defines the contents. IDs are never reused. Deleting
// a collection of any size writes one class 06 row, and the active removes its rows later in
// separate records (kv.Txn.SweepGarbage). The row named 00 holds the collection's key, so RENAME
// and MOVE rewrite no elements. The second key byte is always 00, because all databases share one
// ID space.
//
// A module value (TypeModule) is bytes in which ranges can be replaced. A large one is stored in
// chunks of varying length, named 60 · number u32, so that an insertion moves no other chunk. A
// record that changes a chunk also writes the meta row, which lists them in order:
//
//	inline    00 · uvarint 0 · ModuleID u64 · bytes
//	FlagRows  01 · id · uvarint n · ModuleID u64 · n × (uvarint number · uvarint length)
//
// FlagTimes marks a hash with field TTLs. Its field count is followed by a time before which no
// field expires. A class 12 row holds the same time, which lets the active find hashes with expired
// fields (ExpiringHashes).
//
// The version in the applied position becomes 2 with the first KindEffects2 record, so that a
// release without collections rejects the state with a version error. It becomes 3 with the record
// that writes row 07 'v'. Only from that record on may meta rows have the flags 10 to 80. Readers
// go by these flags, so the forms of both versions can coexist. Version 4 is a later value of that
// row. It admits FlagRemoved, the rows NameRemoved, 07 'r' and 07 'u', and NoteRemoved. Version 5
// admits FlagLongMembers, NoteMember, TypeModule and ModulesSetting. Version 6 admits results with
// a request.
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
// The kinds are 0 (delete), 1 (set) and 15 (range delete, whose value is the exclusive end). They
// apply to classes 01, 03, 04 and 05. The only valid range is [01, 04), which covers all user data.
// It excludes the results of idempotent writes, so that a FLUSHALL between two attempts does not
// make a write execute twice. A record that changes the key count ends with one more operation,
// which sets row 00 'n'. Anything else is rejected with ErrBadEffects, so a payload can neither
// change the applied position nor introduce rows of a later format.
//
// Records that involve collections, scripts, garbage or a database other than 0 are
// wal.KindEffects2. They use the same operations on more classes, in this order:
//
//	notes   kind 7e    annotations for log readers (NoteKey, ...); unknown ones are skipped
//	ranges  kind 0f    all user data, or one collection ID
//	rows    kind 0, 1  00 'd', classes 01 to 07 and 10 to 12; ascending, each row once
//	system  kind 1     00 'i', 00 'n', 00 'n' ks
//
// The active writes the first such record only after every data node has used a protocol version
// that supports them. Until then, a downgrade by one release is possible. From then on, a record
// with a note for [ReadOrigin] or [ReadChannels], or with a [NoteLoss], is KindEffects2 too.
package layout
