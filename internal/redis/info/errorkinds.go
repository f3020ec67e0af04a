package info

import (
	"bytes"
	"maps"
	"slices"
	"sync"
)

// errorCounts counts error replies by the code that they begin with.
type errorCounts struct {
	mu     sync.Mutex
	counts map[string]uint64
}

// maxErrorKinds limits the number of distinct codes, because scripts can return arbitrary ones.
const maxErrorKinds = 128

// Add counts a reply that is an error.
func (k *errorCounts) Add(reply []byte) {
	code, _, ok := bytes.Cut(bytes.TrimPrefix(reply, []byte("-")), []byte(" "))
	if !ok {
		code = []byte("ERR")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.counts == nil {
		k.counts = make(map[string]uint64)
	}
	if _, known := k.counts[string(code)]; known || len(k.counts) < maxErrorKinds {
		k.counts[string(code)]++
	}
}

// each calls fn for each code in sorted order.
func (k *errorCounts) each(fn func(code string, count uint64)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, code := range slices.Sorted(maps.Keys(k.counts)) {
		fn(code, k.counts[code])
	}
}

func (k *errorCounts) reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts = nil
}
