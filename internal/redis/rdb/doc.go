// Package rdb reads and writes the Redis snapshot format (RDB), both whole files and the single
// values that DUMP and RESTORE exchange:
//
//	type u8 · value · version u16 · CRC-64 u64        (version and CRC are little endian)
//
// Values are written in the plain encodings that Redis 5.0 and later can read, as sequences of
// strings. The exceptions are streams, which use listpacks and need Redis 7.0, and hashes with
// field expiry, which need Redis 7.4. For the data types that repld supports, the reader accepts
// every encoding that Redis 2.6 to 8.8 and Valkey 7 to 9 write, whatever version the input states.
package rdb
