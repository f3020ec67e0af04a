package node

import (
	"errors"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// Chunks without an owner are the same on every node, so only the check of the rows finds them.
func TestRepairOrphanedChunks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		a := c.nodes["a"]
		a.hset("sound", fieldNames("f", 200)...)
		requireNoError(t, a.write(func(x *kv.Txn) error {
			id, err := x.NewID()
			return errors.Join(err, x.SetRow([]byte("k"), id, []byte{layout.NameChunk, 0, 0, 0, 9}, []byte("chunk")))
		}))
		v, err := a.compareDigests(t.Context())
		if err != nil || v.OK || len(v.Notes) != 1 || !strings.Contains(v.Notes[0], "belong to no key") {
			t.Fatalf("verify: %+v, %v", v, err)
		}
		repair := admin.VerifyRequest{RepairKeys: true}
		if _, err := admin.Verify.Run(t.Context(), c.nodes["b"].api(), repair, ignore); !refused(err) {
			t.Errorf("repair on a standby: %v", err)
		}
		if v, err = admin.Verify.Run(t.Context(), a.api(), repair, ignore); err != nil || !v.OK || len(v.RepairedKeys) != 1 {
			t.Errorf("repair: %+v, %v", v, err)
		}
		if n, _ := a.fields("sound"); n != 200 {
			t.Errorf("another key has %d fields after the repair", n)
		}
	})
}
