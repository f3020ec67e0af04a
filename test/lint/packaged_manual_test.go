package lint

import (
	"io/fs"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"
)

const (
	packageContents = "deploy/package/nfpm.yaml"
	packagedManual  = "/usr/share/doc/repld/"
)

// TestPackagedManualLinks checks that the packages install every file that their pages link to.
func TestPackagedManualLinks(t *testing.T) {
	files := packagedDocuments(t)
	if files["docs/README.md"] == nil {
		t.Fatalf("%s lacks the manual", packageContents)
	}
	for name, file := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, err := range brokenLinks(files, name, string(file.Data)) {
			t.Errorf("%s, as %s installs it: %v", name, packageContents, err)
		}
	}
}

// packagedDocuments returns what the packages install in /usr/share/doc/repld.
func packagedDocuments(t *testing.T) fstest.MapFS {
	var config struct{ Contents []struct{ Src, Dst string } }
	if err := yaml.Unmarshal([]byte(source(t, packageContents)), &config); err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{}
	for _, entry := range config.Contents {
		target, ok := strings.CutPrefix(entry.Dst, packagedManual)
		if !ok {
			continue
		}
		err := fs.WalkDir(repository, entry.Src, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				name := target + strings.TrimPrefix(file, entry.Src)
				files[name] = &fstest.MapFile{Data: []byte(source(t, file))}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}
