package node

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// salvageInParts divides even a small suffix into parts, and requires the result of a single part.
func (m *testNode) salvageInParts(t *testing.T, req admin.SalvageRequest) admin.SalvageResult {
	t.Helper()
	preview := req
	preview.Apply = false
	whole := m.salvage(t, preview)
	h := m.group.Salvage
	defer func(usual int64) { h.PartBytes = usual }(h.PartBytes)
	h.PartBytes = 256
	divided := m.salvage(t, req)
	if got, want := describeSalvage(divided), describeSalvage(whole); got != want {
		t.Errorf("in parts:\n%s\nwhole:\n%s", got, want)
	}
	return divided
}

func describeSalvage(r admin.SalvageResult) string {
	lines := []string{fmt.Sprint(r.Keys, r.Effects, r.Apply, r.Conflicts, r.Same, r.Expired)}
	if uint64(len(r.Items)) == r.Keys {
		for _, item := range r.Items {
			lines = append(lines, fmt.Sprint(item.Database, item.Key, item.LSN, item.Verdict, item.Bytes))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestSalvageOfEmptyValues(t *testing.T) {
	bubble.Test(t, salvageCase{
		before: "HSET large MANY",
		suffix: `SET empty ""; HSET large new ""; SADD members MANY ""`,
		want:   `EXISTS empty = :1; HEXISTS large new = :1; SISMEMBER members "" = :1`,
	}.run)
}

// R35: a salvage reads its records a few times, however many parts it has. If its temporary file
// fails, it is only slower.
func TestSalvageDoesNotRereadForEachPart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var disk *faultfs.FS
		nodes := startThreeNodes(t, func(name string, o *Options) {
			laggedC(name, o)
			if name == "c" {
				disk = faultfs.New(o.FS, 1)
				o.FS = disk
			}
		})
		const keys = 16
		value := strings.Repeat("v", 300<<10)
		nodes.nodes["a"].mustSet("moment")
		for i := range keys {
			requireNoError(t, nodes.nodes["a"].set(fmt.Sprint(i), value))
		}
		nodes.waitSettled("a")
		n := nodes.nodes["c"]
		_, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
		requireNoError(t, err)
		nodes.waitSettled("c")
		requireNoError(t, n.set("0", value+"newer"))
		saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
		requireNoError(t, err)

		disk.Record()
		countReads := func(parts int64) (reads int) {
			n.group.Salvage.PartBytes = keys * int64(len(value)) / parts
			start := len(disk.Trace())
			r := n.salvage(t, admin.SalvageRequest{Name: saved[0].Name})
			if r.Apply != keys || r.Conflicts != 1 {
				t.Errorf("%d parts: %d keys to apply and %d conflicts", parts, r.Apply, r.Conflicts)
			}
			for _, op := range disk.Trace()[start:] {
				if op.Kind == faultfs.OpRead && strings.HasPrefix(op.Path, saved[0].Path) {
					reads++
				}
			}
			return reads
		}
		few, many := countReads(2), countReads(keys)
		if many > few+few/2 {
			t.Errorf("2 parts take %d reads, and %d parts %d", few, keys, many)
		}
		disk.Add(faultfs.Rule{
			Ops: []faultfs.Kind{faultfs.OpWrite}, Path: "spill-*", After: 2, Fault: faultfs.Fail(syscall.ENOSPC),
		})
		if without := countReads(keys); without < 2*many {
			t.Errorf("%d reads without the file, and %d with it", without, many)
		}
	})
}
