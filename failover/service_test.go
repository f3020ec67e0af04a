package failover

import (
	"strings"
	"testing"
)

// R18: every difference in service is reported, whichever node has the lesser one.
func TestTakeOverComparesService(t *testing.T) {
	full := &Service{Port: true, TLS: true, Password: "p", Users: "u", Archive: true}
	for _, tc := range []struct {
		active, standby *Service
		want            string
	}{
		{full, full, ""},
		{full, nil, ""},
		{nil, full, ""},
		{full, &Service{}, "b lacks these settings of a: client port, client TLS, password, users, archive"},
		{&Service{Users: "u"}, &Service{Users: "v"}, "a and b differ in these settings: users"},
		{
			&Service{Password: "p", Users: "u"}, &Service{Password: "q", Users: "v", Port: true},
			"a lacks these settings of b: client port; " +
				"a and b differ in these settings: password, users",
		},
		{&Service{ReplicatedUsers: true}, &Service{ReplicatedUsers: true}, ""},
		{&Service{ReplicatedUsers: true}, &Service{}, "b lacks these settings of a: replicated users"},
		{&Service{}, &Service{ReplicatedUsers: true}, "a lacks these settings of b: replicated users"},
		{&Service{}, &Service{Port: true}, "a lacks these settings of b: client port"},
	} {
		p := pair()
		a, b := p.Stands["a"], p.Stands["b"]
		a.Service, b.Service = tc.active, tc.standby
		p.Stands["a"], p.Stands["b"] = a, b
		if o := TakeOver(p); strings.Join(o.Mismatches, "; ") != tc.want || o.Stuck() {
			t.Errorf("active %+v, standby %+v: got %+v, want b as successor and %q", tc.active, tc.standby, o, tc.want)
		}
	}
}

// R18: each voter votes, and the candidate counts, by its own view of the cluster.
func TestTakeOverUsesEachView(t *testing.T) {
	for _, tc := range []struct{ node, data, witnesses, why string }{
		{"w", "a b", "w", ""},
		{"w", "w", "a b", "does not list b as a data node"},
		{"b", "a b", "w x", "supported by 2 of 4 voters"},
	} {
		p := pair()
		s := p.Stands[tc.node]
		s.Nodes, s.Witnesses = strings.Fields(tc.data), strings.Fields(tc.witnesses)
		p.Stands[tc.node] = s
		if o := TakeOver(p); o.Stuck() != (tc.why != "") || !strings.Contains(strings.Join(o.Why, "; "), tc.why) {
			t.Errorf("%+v: got %+v", tc, o)
		}
	}
}
