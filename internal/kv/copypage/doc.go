// Package copypage defines the encoding of a page: the operations with which one group copies keys
// from another during a reshard. It performs no I/O.
//
// Rows are addressed by key and name, and values contain no collection ID, so the IDs of several
// sources cannot collide. The receiver assigns its own, and derives its own indexes and counts.
//
// An operation is a code u8 and its fields. Bytes are prefixed with a uvarint length.
//
//	code          fields                                          meaning
//	01 key        database u8 · key                               selects a key and its own rows
//	02 put        whole u8 · type u8 · uvarint expireAt · value   the meta row of that key
//	03 delete                                                     the key does not exist
//	04 group      name                                            selects a consumer group of it
//	05 row        name · value                                    a row of the selection
//	06 no row     name
//	07 result     id · encoded result                             of an idempotent write
//	08 script     permanent u8 · source
//	09 shared     Pebble key · value                              a library, user, setting, ...
//	0a no shared  Pebble key
//
// [Writer] and [Each] handle the selections, so their callers see the [Place] of each operation.
package copypage
