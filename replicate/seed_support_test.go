package replicate

import (
	"testing"
)

// trim writes until a's log has a segment to trim, and trims it.
func trim(t *testing.T, a *testNode) {
	t.Helper()
	for a.log.Start().LSN == 0 {
		last := a.write(2000)
		a.waitDurable(last)
		_, err := a.log.TruncateHead(last)
		must(t, err)
	}
}

func (n *testNode) votes() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.voter
}
