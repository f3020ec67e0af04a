package node

import (
	"fmt"
	"testing"
	"time"

	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// withApplyDelay makes b a lagged standby.
func withApplyDelay(delay time.Duration) func(string, *Options) {
	return func(name string, o *Options) {
		if name == "b" {
			o.Mode, o.ApplyDelay = settings.ModeLagged, delay
		}
	}
}

// A lagged standby persists records immediately but applies them only after its delay. A promotion
// does not wait for the delay.
func TestDelayIsLiftedByPromotion(t *testing.T) { bubble.Test(t, testDelayIsLiftedByPromotion) }
func testDelayIsLiftedByPromotion(t *testing.T) {
	c := newCluster(t, 1, withApplyDelay(time.Hour), "a", "b")
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("x", "y", "z")
	c.waitSettled("a")
	b := c.nodes["b"]
	if at := b.applied().LSN; at != 0 || b.get("x") != "" {
		t.Fatalf("b applied up to %d, delay 1 h", at)
	}
	c.promote("b")
	c.waitSettled("b")
	if got := b.get("x") + b.get("y") + b.get("z"); got != "xyz" {
		t.Fatalf("the new active shows %q", got)
	}
	c.nodes["b"].mustSet("after")
}

// A frame is applied once its delay has passed, and not before.
func TestDelay(t *testing.T) { bubble.Test(t, testDelay) }
func testDelay(t *testing.T) {
	const delay = 200 * time.Millisecond
	c := newCluster(t, 1, withApplyDelay(delay), "a", "b")
	c.start()
	c.promote("a")
	b := c.nodes["b"]
	for i := range 3 {
		key := fmt.Sprint("key ", i)
		c.nodes["a"].mustSet(key)
		at := c.nodes["a"].logEnd().LSN
		until(t, func() error {
			if b.applied().LSN < at {
				return fmt.Errorf("b applied %v, want %d", b.applied(), at)
			}
			return nil
		})
		written, err := b.group.Log.TimeOf(at)
		if err != nil {
			t.Fatal(err)
		}
		if age := time.Since(written); age < delay {
			t.Fatalf("record %d was applied after %s, delay %s", at, age, delay)
		}
	}
}

// Every node digests its state at the same mark, and the digests are equal.
func TestDigestsAreEqual(t *testing.T) { bubble.Test(t, testDigestsAreEqual) }
func testDigestsAreEqual(t *testing.T) {
	c := startThreeNodes(t, nil)
	for i := range 50 {
		c.nodes["a"].mustSet(fmt.Sprint("key ", i))
	}
	for _, asked := range []string{"a", "b"} {
		v, err := c.nodes[asked].compareDigests(t.Context())
		if err != nil || !v.OK || len(v.Nodes) != 3 {
			t.Fatalf("%+v, %v", v, err)
		}
		for _, d := range v.Nodes {
			if d.Digest != v.Nodes[0].Digest || d.Position != v.Mark || d.Rows < 50 {
				t.Errorf("%+v, mark %v", d, v.Mark)
			}
		}
	}
}
