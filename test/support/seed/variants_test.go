//go:build integration

package seed

import (
	"fmt"
	"reflect"
	"testing"
)

func TestVariants(t *testing.T) {
	example := func() []any { return []any{[]byte("*1\r\n$4\r\nPING\r\n"), "node: a", []byte{}, 7} }
	given := example()
	all := variants(1, 500, given)
	if !reflect.DeepEqual(given, example()) {
		t.Errorf("the example became %q", given)
	}
	if !reflect.DeepEqual(all, variants(1, 500, given)) {
		t.Error("one seed gives other variants the second time")
	}
	if reflect.DeepEqual(all, variants(2, 500, given)) {
		t.Error("two seeds give the same variants")
	}
	for j, least := range []int{400, 400, 100} {
		seen := map[string]bool{}
		for _, v := range all {
			seen[fmt.Sprint(v[j])] = true
		}
		if len(seen) < least {
			t.Errorf("%d variants of %q differ, want %d", len(seen), given[j], least)
		}
	}
	for _, v := range all {
		if v[3] != 7 {
			t.Fatalf("the number became %v", v[3])
		}
	}
}
