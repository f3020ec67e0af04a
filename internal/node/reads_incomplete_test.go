package node

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// mustBeLoading checks that a node refuses reads, once its applier has had time to run.
func (m *testNode) mustBeLoading() {
	m.t.Helper()
	synctest.Wait()
	if value, err := m.view("k"); !strings.Contains(fmt.Sprint(err), "LOADING") {
		m.t.Fatalf("%s answers %q, %v at %v", m.o.Name, value, err, m.applied())
	}
}

// R11: the state that replaces a complete one may be much older.
func TestOlderStateAnswersNoRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		b := c.nodes["b"]
		s := b.group.Store
		older := s.Path(store.SeedStagingDir)
		requireNoError(t, s.State.Use(t.Context(), func(_ context.Context, st *kv.Store) error {
			_, err := st.Checkpoint(older)
			return err
		}))
		c.nodes["a"].mustSet("k")
		c.waitSettled("a")
		requireNoError(t, s.SwapState(older, func() error {
			go s.Applier.SetPaused(true) // before it can replay
			synctest.Wait()
			return nil
		}))
		b.mustBeLoading()
		out, err := exporter{b.Node}.serve(t.Context(), admin.ExportRequest{}, io.Discard)
		if err != nil || out.Node != "a" {
			t.Errorf("the export: %+v, %v", out, err)
		}
		s.Applier.SetPaused(false)
		b.mustHave("k")
	})
}
