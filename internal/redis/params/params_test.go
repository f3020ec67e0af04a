package params

import "testing"

// A value is rejected if it promises unsupported behavior. A value that describes the actual
// behavior is accepted in any spelling.
func TestUnsupportedValuesAreRejected(t *testing.T) {
	all := New(nil, nil).params
	for _, x := range []struct{ name, holds, promises string }{
		{"save", "", "60 1"},
		{"latency-monitor-threshold", "0", "10"},
		{"min-slaves-to-write", "0", "1"},
		{"client-output-buffer-limit", "replica 0 0 0", "replica 0 0 0 pubsub 32mb 8mb 60"},
		{"client-output-buffer-limit", "Normal 0mb 0b 0 pubsub 0 0 0", "normal 0 0 01"},
		{"maxmemory-clients", "0mb", "1gb"},
		{"replica-priority", "100", "0"},
		{"replica-read-only", "YES", "no"},
		{"replica-serve-stale-data", "yes", "no"},
	} {
		if _, _, problem := all[x.name].parseSet(x.holds); problem != "" {
			t.Errorf("%s %q: %s", x.name, x.holds, problem)
		}
		if _, _, problem := all[x.name].parseSet(x.promises); problem == "" {
			t.Errorf("%s %q is taken", x.name, x.promises)
		}
	}
	for name, p := range all { // tools write back the values that they have read
		if _, _, problem := p.parseSet(p.value); problem != "" {
			t.Errorf("%s %q: %s", name, p.value, problem)
		}
	}
}
