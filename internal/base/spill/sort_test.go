package spill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSorterPutsNewestOfEqualKeysFirst(t *testing.T) {
	for _, memory := range []int{16 << 10, 800 << 10, 16 << 20} {
		random := rand.New(rand.NewPCG(1, 2))
		s := NewSorter(t.Context(), vfs.NewMem(), "", memory)
		var want, got [][2]string
		for i := range 5000 {
			key := strings.Repeat("k", 70*random.IntN(3))
			for range random.IntN(12) {
				key += string(rune(random.IntN(2)))
			}
			value := strings.Repeat(fmt.Sprint(i), random.IntN(3))
			if i%1000 == 0 {
				value += strings.Repeat("v", 3*runBlockBytes)
			}
			want = append(want, [2]string{key, value})
			if err := s.Add([]byte(key), []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		slices.Reverse(want)
		slices.SortStableFunc(want, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
		err := s.Drain(func(key, value []byte) error {
			got = append(got, [2]string{string(key), string(value)})
			if slices.ContainsFunc(s.levels, func(l *level) bool { return len(l.runs) >= s.fanIn }) {
				return errors.New("too many runs are open")
			}
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("with %d bytes: %d pairs, or the wrong order: %v", memory, len(got), err)
		}
	}
}

func TestSorterNeverEndsEarlyWithoutError(t *testing.T) {
	for name, fault := range map[string]func(l *level, cancel func()){
		"canceled":  func(_ *level, cancel func()) { cancel() },
		"truncated": func(l *level, _ func()) { l.size = 0 },
		"damaged":   func(l *level, _ func()) { _, _ = l.file.WriteAt([]byte("?"), l.size-1) },
	} {
		ctx, cancel := context.WithCancel(t.Context())
		s := NewSorter(ctx, vfs.NewMem(), "", 1<<20)
		err := errors.Join(s.Add([]byte("k"), []byte("v")), s.buffers.Flush(s.writeRun))
		if err != nil {
			t.Fatal(err)
		}
		fault(s.levels[0], cancel)
		if s.Drain(func(_, _ []byte) error { return nil }) == nil {
			t.Errorf("%s: no error", name)
		}
		cancel()
	}
}
