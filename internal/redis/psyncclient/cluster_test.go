package psyncclient

import (
	"reflect"
	"testing"

	"repld/internal/base/slots"
)

func TestParseClusterNodes(t *testing.T) {
	const text = `a :7000@17000 myself,master - 0 0 1 connected 0-9 12 [12->-b]
b ::1:7001@17001,,shard-id=x master - 0 0 2 connected
c 10.0.0.3:7002@17002,c.example slave a 0 0 1 connected
d :0@0 master,noaddr - 0 0 3 disconnected
`
	want := []ClusterNode{
		{ID: "a", Addr: "seed:7000", Myself: true, Master: true, Moving: true, Slots: *slots.NewSet(slots.Range{Last: 9}, slots.Range{First: 12, Last: 12})},
		{ID: "b", Addr: "[::1]:7001", Master: true},
		{ID: "c", Addr: "c.example:7002"},
	}
	if got, err := parseClusterNodes(text, Source{Addr: "seed:7000", TLS: true}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"a b c", "a h:1 master - 0 0 1 connected 0-16384"} {
		if _, err := parseClusterNodes(bad, Source{}); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
