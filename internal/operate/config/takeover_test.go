package config_test

import (
	"strings"
	"testing"

	"repld/internal/operate/config"
)

// R41: a single data node with witnesses requires a standby as soon as it has one, and so does the
// node that it invites.
func TestFirstStandbyIsSynchronous(t *testing.T) {
	c := loadStrict(t, write(t, `{cluster: shop, node: a, data: /d, insecure: true, failover: {mode: manual},
		peers: [{name: a, addr: "h1:1"}, {name: v, addr: "h2:1", role: witness}, {name: w, addr: "h3:1", role: witness}]}`))
	text, err := c.Invitation("b", append(c.Peers, config.Peer{Name: "b", Addr: "h4:1"}))
	if err != nil || c.Sync.K != 1 || !strings.Contains(string(text), "sync.k: 1\n") {
		t.Errorf("k is %d, and the invitation: %v\n%s", c.Sync.K, err, text)
	}
	printed, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	if k := loadStrict(t, write(t, string(printed))).Sync.K; k != 1 {
		t.Errorf("the printed configuration has k = %d", k)
	}
}
