//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R35: without an archive, a node keeps the log that salvage needs, up to the limit in its status.
// A salvage that could exceed it writes nothing.
func TestSalvageKeepsLogWithoutArchive(t *testing.T) {
	const budget = 128 << 10
	for name, c := range map[string]struct {
		later   int64 // bytes that clients write before the salvage
		refusal string
	}{
		"within the limit": {later: 8 * budget},
		"near the limit":   {later: 18 * budget, refusal: "nothing was written"},
		"beyond the limit": {later: 32 * budget, refusal: "cannot detect conflicts"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				nodes := startThreeNodes(t, func(name string, o *Options) {
					laggedC(name, o)
					withSmallLog(budget)(name, o)
				})
				nodes.nodes["a"].mustSet("moment")
				for i := range 48 {
					requireNoError(t, nodes.nodes["a"].set(fmt.Sprint("undone ", i), strings.Repeat("v", 8<<10)))
					time.Sleep(10 * time.Millisecond) // for the standbys
				}
				nodes.waitSettled("a")
				n := nodes.nodes["c"]
				_, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
				requireNoError(t, err)
				saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
				requireNoError(t, err)
				n.fill(c.later)
				time.Sleep(time.Second) // for the trimmer
				kept := n.Status(t.Context(), true).Nodes[0].SalvageLog
				if trimmed := n.logStart().LSN > saved[0].From.LSN; trimmed != (kept == nil) {
					t.Errorf("the log is trimmed: %v, but the status has %+v", trimmed, kept)
				}
				before := n.group.Log.End()
				r, err := admin.Salvage.Run(t.Context(), n.api(), admin.SalvageRequest{Name: saved[0].Name, Apply: true}, ignore)
				switch {
				case c.refusal == "" && (err != nil || r.Apply != 49):
					t.Errorf("reapplied %d keys: %v", r.Apply, err)
				case c.refusal != "" && (!strings.Contains(fmt.Sprint(err), c.refusal) || n.group.Log.End() != before):
					t.Errorf("got %v with %+v, want %q and no write", err, kept, c.refusal)
				}
			})
		})
	}
}
