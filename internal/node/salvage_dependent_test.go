//go:build integration

package node

import "testing"

// A key that ends as it was at the cut still lacks the good write that the mistake removed.
func TestSalvageReportsWriteLostToMistake(t *testing.T) {
	for except, lines := range map[string]string{
		"DEL a": "hset a x 1; del a; hset a f 200",
		// The log does not tell DEL from the removal of the last element.
		"CLEAR": "hset jobs f 3; flush; hset jobs x 1; del jobs",
	} {
		t.Run(except, func(t *testing.T) {
			checkExceptedSalvage(t, except, 1, func(m *testNode) { m.salvageLines(lines) })
		})
	}
}

// A rename does not bring an excepted value back, and removes no recovered one.
func TestSalvageRenameOfExceptedValue(t *testing.T) {
	for name, c := range map[string]struct{ except, lines string }{
		"large value":      {"SET tmp", "hset tmp x 150; rename tmp a"},
		"small value":      {"SET tmp", "hset tmp x 1; rename tmp a"},
		"recovered source": {"SET text", "rename text other"},
	} {
		t.Run(name, func(t *testing.T) {
			checkExceptedSalvage(t, c.except, 2, func(m *testNode) {
				if c.except == "SET text" {
					m.mustPut(m.t, "text", "wrong")
				}
				m.salvageLines(c.lines)
			})
		})
	}
}
