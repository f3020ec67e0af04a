package failover

import (
	"encoding/json"
	"testing"
)

func TestStoredPreference(t *testing.T) {
	const stored = `{"epoch":2,"change":3,"preferred":{"node":"d","configured":"a"},"drained":{"b":"RUN"}}`
	var m Members
	if err := json.Unmarshal([]byte(stored), &m.Intent); err != nil {
		t.Fatal(err)
	}
	if m.Preferred("a") != "d" || !m.IsDrained(Beat{Node: "b", Run: "RUN"}) || m.IsDrained(Beat{Node: "b", Run: "NEXT"}) {
		t.Errorf("the stored form is read as %+v", m.Intent)
	}
}

func TestFailsBackTo(t *testing.T) {
	m := &Members{Voters: []string{"a", "b", "c"}, Intent: Intent{Preferred: Preference{Node: "b", Configured: "a"}}}
	joining := *m
	joining.Joining.Node = "d"
	for name, tc := range map[string]struct {
		active     *Members
		configured string
		standby    Beat
		want       bool
	}{
		"without a record":        {nil, "a", Beat{Node: "a"}, true},
		"recorded":                {m, "a", Beat{Node: "b", Members: m}, true},
		"overridden":              {m, "a", Beat{Node: "a", Members: m}, false},
		"the setting has changed": {m, "c", Beat{Node: "c", Members: m}, true},
		"it prefers another node": {m, "c", Beat{Node: "c", Members: m, Prefers: "a"}, false},
		"it lacks the record":     {m, "a", Beat{Node: "b", Members: &Members{}}, false},
		"only configured":         {&Members{}, "a", Beat{Node: "a"}, true},
		"while a node is seeded":  {&joining, "a", Beat{Node: "b", Members: m}, false},
	} {
		if got := tc.active.failsBackTo(tc.standby, tc.configured); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
