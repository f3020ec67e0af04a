//go:build integration

package harness

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestConfigurationLayers(t *testing.T) {
	n := &Node{
		Name: "a", Dir: "/data", Socket: "/client", Addr: "a:1",
		ConfigFile: filepath.Join(t.TempDir(), "a.yml"), instance: &instance{adminSocket: "/admin"},
	}
	parsed, err := ParseSettings("wal: {retain: 1GiB, segment_size: 1MiB}\nclient: {forward: on}")
	if err != nil {
		t.Fatal(err)
	}
	err = n.WriteConfig(Peers(n), parsed, Settings{
		"wal.retain":    "2GiB",
		"client.socket": nil,
		"groups":        []Settings{{"name": "g", "limits.stall": time.Second}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Configure(Settings{"admin.http": ":80", "role": nil}); err != nil {
		t.Fatal(err)
	}
	const want = `admin:
    http: :80
    socket: /admin
client:
    forward: "on"
cluster: shop
data: /data
groups:
    - limits:
        stall: 1s
      name: g
node: a
peers:
    - addr: a:1
      name: a
      role: data
wal:
    retain: 2GiB
    segment_size: 1MiB
`
	if got, err := os.ReadFile(n.ConfigFile); err != nil || string(got) != want {
		t.Errorf("the file is (%v):\n%s\nwant:\n%s", err, got, want)
	}
}
