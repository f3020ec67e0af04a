//go:build integration

package node

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/redis/rdb"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

// R24: nobody reads a partial copy, and no import begins on either side.
func TestReshardExcludesImportAndExport(t *testing.T) {
	bubble.Test(t, testReshardExcludesImportAndExport)
}
func testReshardExcludesImportAndExport(t *testing.T) {
	p := startReshard(t, 0, 0, func(_ string, o *Options) { o.StandbyReads = true })
	p.at(p.old[0]).expect("SET a 1", "+OK")
	p.copy()
	target := p.new[0]
	target.waitSettled(target.active().o.Name)
	for name, m := range target.nodes {
		if got, err := m.view("a"); !strings.HasPrefix(fmt.Sprint(err), "LOADING") {
			t.Errorf("%s shows %q of the copy: %v", name, got, err)
		}
	}
	var empty bytes.Buffer
	_, err := rdb.NewWriter(&empty, false).End()
	requireNoError(t, err)
	load := func(m *testNode) error {
		_, err := m.importer.LoadRDB(t.Context(), bytes.NewReader(empty.Bytes()), migrate.FileOptions{Name: "empty", Merge: true})
		return err
	}
	for _, c := range p.groups() {
		if err := load(c.active()); !errors.Is(err, migrate.ErrResharding) {
			t.Errorf("an import at %s: %v", c.active().o.Name, err)
		}
	}
	p.at(p.old[0]).expect("INCR a", ":2")
	p.cutOver()
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire})
	requireNoError(t, load(target.active()))
	p.at(target).expect("GET a", "2")
}

// A change of users is refused for the real reason, not for the lack of an active.
func TestMovedGroupRefusesUserChanges(t *testing.T) { bubble.Test(t, testMovedGroupRefusesUserChanges) }
func testMovedGroupRefusesUserChanges(t *testing.T) {
	p := startReshard(t, 0, 0, withUsers)
	p.copy()
	p.cutOver()
	_, err := p.old[0].active().changeUser(admin.UserChange{Name: "app", Rules: []string{"on"}})
	if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), "reshard") {
		t.Error(err)
	}
}
