// Package rdb reads and writes the format of Redis' snapshots: whole files, and single values as DUMP and RESTORE exchange them:
//
//	type u8 · value · version u16 · CRC-64 u64        numbers behind the value are little endian
//
// What is written is plain, and any Redis from 5.0 on reads it: strings one behind the other, but for streams, whose entries stand in listpacks. What is read may be in any form that Redis 2.6 to 8.8
// or Valkey 7 to 9 write for the types that there are here.
package rdb
