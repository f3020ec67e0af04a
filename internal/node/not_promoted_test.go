package node

import (
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R20: the command that the alarm not-promoted advises makes a former member serve alone.
func TestAdviceOfNotPromoted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		c.nodes["a"].mustSet("kept")
		c.waitSettled("a")
		for _, name := range []string{"a", "b", "c"} {
			c.stop(name)
		}
		b := c.startAlone("b")
		b.waitForAlarmText("replctl promote b --allow-data-loss")
		b.mustPromote(admin.PromoteRequest{AllowDataLoss: true})
		b.mustSet("alone")
		b.mustHave("kept")
	})
}
