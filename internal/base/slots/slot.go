// Package slots defines the hash slots of the Redis Cluster protocol: the slot of a key, sets of
// slots, and the map that tells clients which group serves each slot.
package slots

import "bytes"

// Count is the number of hash slots.
const Count = 16384

// Slot is the number of a hash slot. It is less than Count.
type Slot uint16

// Of returns the slot of a key or shard channel: the CRC-16/XMODEM of its hash tag, modulo Count.
func Of(key []byte) Slot {
	var crc uint16
	for _, b := range hashTag(key) {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^b]
	}
	return Slot(crc % Count)
}

// OfPrefix returns the slot of all keys that begin with prefix. ok is false if prefix has no
// complete hash tag, so that those keys can be in any slot.
func OfPrefix(prefix []byte) (slot Slot, ok bool) {
	return Of(prefix), len(hashTag(prefix)) < len(prefix)
}

// hashTag returns the text between the first "{" and the next "}". It returns the whole key if that
// text is missing or empty.
func hashTag(key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if n := bytes.IndexByte(key[open+1:], '}'); n > 0 {
			return key[open+1:][:n]
		}
	}
	return key
}

var crcTable = func() (table [256]uint16) {
	const polynomial = 0x1021
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			crc = crc<<1 ^ (crc>>15)*polynomial
		}
		table[i] = crc
	}
	return table
}()
