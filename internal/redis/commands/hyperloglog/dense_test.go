package hyperloglog

import (
	"bytes"
	"fmt"
	"testing"
)

func TestRegistersAreIndependent(t *testing.T) {
	b := newDense()
	for round := range 2 {
		for i := range registers {
			setDenseRegister(b, i, uint8(i+round)&registerMask)
		}
		for i := range registers {
			if got := denseRegister(b, i); got != uint8(i+round)&registerMask || !isDense(b) {
				t.Fatalf("round %d: register %d is %d", round, i, got)
			}
		}
	}
}

func TestEncodedValueFollowsSketch(t *testing.T) {
	var model Sketch
	value, cache := model.Encode(), newCounts()
	for round := range 100 {
		var elements [][]byte
		for i := range 200 {
			elements = append(elements, fmt.Append(nil, round/2, i)) // each round occurs twice
		}
		before := bytes.Clone(value)
		changed, err := add(value, elements)
		if err != nil || (changed != nil) != model.addAll(elements) || !bytes.Equal(value, before) {
			t.Fatalf("round %d: changed %t, %v", round, changed != nil, err)
		}
		if changed != nil {
			value = changed
		}
		count, err := cache.of(value)
		if err != nil || count != model.Count() || !bytes.Equal(value, model.Encode()) {
			t.Fatalf("round %d: count %d, want %d: %v", round, count, model.Count(), err)
		}
	}
	if !isDense(value) {
		t.Error("the value has stayed sparse")
	}
}
