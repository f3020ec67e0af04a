//go:build integration

package clientfleet

import (
	"maps"
	"strings"
	"testing"
)

func TestLostAndDuplicatedWritesAreCounted(t *testing.T) {
	var got Writes
	got.compare(strings.Fields("1 2 4 5"), strings.Fields("1 3 4 4 4 5")) // 3 had no reply
	if want := (Writes{Acked: 4, Lost: 1, Duplicated: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEachRouteHasEachKind(t *testing.T) {
	got := map[string]map[Kind]int{"a": {}, "b": {}}
	for _, c := range Mix(202, []Route{{Name: "a"}, {Name: "b"}}) {
		got[c.Route.Name][c.Kind]++
	}
	want := map[Kind]int{SlowReader: 1, Writer: 5, Subscriber: 15, Worker: 30, Idle: 50}
	if !maps.Equal(got["a"], want) || !maps.Equal(got["b"], want) {
		t.Errorf("got %v, want %v on each route", got, want)
	}
}
