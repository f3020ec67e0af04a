package hotkeys

import (
	"strconv"
	"strings"
	"testing"
)

func TestLateHotKeyIsFoundAmongManyOthers(t *testing.T) {
	c := New()
	for i := range 200_000 {
		c.Add(c.Key(0, []byte(strconv.Itoa(i))), false)
		if i >= 100_000 && i%100 == 0 {
			c.Add(c.Key(3, []byte("hot")), true)
		}
	}
	r := c.Top(10)
	if r.Accesses != 201_000 || len(r.Keys) != 1 || r.MaxError > 100 {
		t.Fatalf("%+v", r)
	}
	if k := r.Keys[0]; k.Name != "hot" || k.Writes > 1000 || k.Writes < 1000-r.MaxError {
		t.Errorf("%+v", r)
	}
	for i := range c.stripes {
		if s := &c.stripes[i]; max(len(s.entries), len(s.index)) > keysPerStripe {
			t.Errorf("a table has %d entries and %d positions", len(s.entries), len(s.index))
		}
	}
}

func TestLongNamesAndDatabasesStayApart(t *testing.T) {
	c := New()
	long := strings.Repeat("x", 1<<20)
	c.Add(c.Key(0, []byte(long+"a")), false)
	c.Add(c.Key(0, []byte(long+"b")), false)
	c.Add(c.Key(1, []byte(long+"b")), false)
	keys := c.Top(10).Keys
	if len(keys) != 3 || len(keys[0].Name) != maxNameBytes || !keys[0].Truncated {
		t.Errorf("%+v", keys)
	}
}
