//go:build integration

package node

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R36: blank nodes beside a full archive stop their promotions, until the cause has gone.
func TestRefusedBootstrapIsNotRepeated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		withArchive := func(_ string, o *Options) {
			o.Archive.URL, o.Archive.Interval = "file://"+dir, time.Second
		}
		lost := newCluster(t, 0, withArchive, "a")
		a := lost.startAlone("a")
		a.mustSet("kept")
		a.waitArchived(t, a.logEnd().LSN)
		lost.stop("a")

		single := newCluster(t, 0, withArchive, "a")
		single.start()
		<-time.After(10 * time.Second)
		before, _ := single.nodes["a"].events.Since(0, 0)
		<-time.After(20 * time.Second)
		if after, _ := single.nodes["a"].events.Since(0, 0); len(after) != len(before) {
			t.Errorf("a single node keeps reporting: %v", after[len(before):])
		}
		single.stop("a")

		c, _ := newAutoCluster(t, withArchive)
		c.start()
		attempts := func() (n int) {
			for _, m := range c.nodes {
				all, _ := m.events.Since(0, 0)
				n += strings.Count(fmt.Sprint(all), "taking over")
			}
			return n
		}
		<-time.After(30 * time.Second)
		if n := attempts(); n == 0 || n > 2*len(c.nodes) {
			t.Errorf("%d promotions were tried", n)
		}
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
			t.Fatal(err)
		}
		emptied := time.Now()
		c.waitElected(0)
		if took := time.Since(emptied); took > 2*time.Second {
			t.Errorf("the first election took %v", took)
		}
	})
}
