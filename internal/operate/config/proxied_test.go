package config_test

import (
	"fmt"
	"strings"
	"testing"
)

// A joining node inherits heartbeat.proxied.
func TestInvitationNamesProxied(t *testing.T) {
	for _, proxied := range []bool{false, true} {
		c := loadStrict(t, write(t, threeNodes+fmt.Sprintf("heartbeat: {proxied: %t}", proxied)))
		text, err := c.Invitation("b", c.Peers)
		if err != nil || !strings.Contains(string(text), fmt.Sprint("heartbeat.proxied: ", proxied)) {
			t.Errorf("proxied %t: %v\n%s", proxied, err, text)
		}
	}
}
