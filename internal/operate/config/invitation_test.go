package config

import (
	"os"
	"path/filepath"
	"testing"
)

// R20: an invitation without this node is neither accepted nor replaced by defaults.
func TestInvitationWithoutThisNode(t *testing.T) {
	const stale = "peers:\n- {name: a, addr: '127.0.0.1:1'}\n- {name: b, addr: '127.0.0.1:2'}\n"
	dir := t.TempDir()
	save := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const own = "cluster: shop\nnode: e\ndata: .\ninsecure: true\n"
	c, err := Load(LoadOptions{File: save("e.yml", own+"join: ['127.0.0.1:1']\n")})
	if err != nil {
		t.Fatal(err)
	}
	for text, valid := range map[string]bool{
		stale + "- {name: e, addr: '127.0.0.1:3'}\n": true, stale: false, "": false, "peers: [": false,
	} {
		if err := c.CheckInvitation([]byte(text)); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
	save("joined.yml", stale)
	if _, err := Load(LoadOptions{File: save("e.yml", own)}); err == nil {
		t.Error("the node would start as a single node")
	}
}
