//go:build integration

package difftest

import (
	"testing"
	"time"
)

func TestOnlyCloseExpiryTimesCountAsDelay(t *testing.T) {
	for _, c := range []struct {
		command, subject string
		want             bool
	}{
		{"PTTL", ":4500", true}, {"pttl", ":9000", false}, {"pttl", ":-1", false},
		{"ttl", ":104", true}, {"ttl", ":4500", false}, {"incr", ":101", false},
	} {
		d := difference{command: []string{c.command}, subject: c.subject + "\r\n", redis: ":100\r\n"}
		if d.isDelayWithin(5*time.Second) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
