package main

import (
	"bytes"
	"math/rand/v2"
)

const keyBytes = 16

// generator produces the keys and values of one client. The same seed yields the same sequence for
// every system.
type generator struct {
	rng        *rand.Rand
	keys       int
	key, value []byte // the current request
}

func newGenerator(seed uint64, keys, valueBytes int) *generator {
	w := &generator{rng: rand.New(rand.NewPCG(seed, 1)), keys: keys, key: bytes.Repeat([]byte("0"), keyBytes), value: bytes.Repeat([]byte("x"), valueBytes)}
	copy(w.key, "key:")
	return w
}

// next generates a new key and value. The first half of the value is random, and the rest is
// compressible.
func (w *generator) next() {
	w.setKey(w.rng.IntN(w.keys))
	w.setValue()
}

func (w *generator) setValue() {
	const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
	for i, half := 0, len(w.value)/2; i < half; {
		for bits, n := w.rng.Uint64(), 0; n < 10 && i < half; n++ {
			w.value[i] = digits[bits&63]
			bits >>= 6
			i++
		}
	}
}

func (w *generator) setKey(n int) {
	for i := keyBytes - 1; i >= 4; i-- {
		w.key[i] = byte('0' + n%10)
		n /= 10
	}
}
