package setup

import (
	"os"
	"path/filepath"
	"testing"

	"repld/internal/archive"
	"repld/internal/operate/config"
)

// All data nodes get one key, also an added node and those of a replacing cluster.
func TestEncryptedArchive(t *testing.T) {
	c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
	key, _, err := archive.GenerateKey()
	noError(t, err)
	c.NewArchiveKey = key
	c.ArchiveKey = ArchiveKeyFile
	if c.WriteFiles() == nil {
		t.Fatal("a key without an archive was accepted")
	}
	c.Archive = "file://" + t.TempDir()
	noError(t, c.WriteFiles())
	added, err := AddNode("shop", c.Dir, Node{Name: "c", Host: "192.0.2.14"})
	if err != nil || len(added.Differing) > 0 {
		t.Fatalf("%+v, %v", added, err)
	}
	next := cluster(t, "x=192.0.2.21")
	next.Name = "shop2"
	next.Archive = c.Archive
	next.From, err = ReadOldCluster(c.Dir)
	noError(t, err)
	noError(t, next.WriteFiles())
	for node, dir := range map[string]string{"a": c.Dir, "b": c.Dir, "c": c.Dir, "x": next.Dir} {
		loaded, err := config.Load(config.LoadOptions{File: filepath.Join(dir, node, ConfigFile)})
		noError(t, err)
		key := loaded.Archive.KeyFile
		o := archive.Options{URL: c.Archive, KeyFile: key, Cluster: "shop", Create: true}
		if _, err := archive.Open(t.Context(), o); err != nil || key == "" {
			t.Errorf("node %s with key %q: %v", node, key, err)
		}
	}
	if _, err := os.Stat(filepath.Join(c.Dir, "w", ArchiveKeyFile)); err == nil {
		t.Error("the witness got the key")
	}
}
