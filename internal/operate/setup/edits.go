package setup

import (
	"bytes"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// describesOneNode reports whether a setting is never passed on to another node.
func describesOneNode(key string) bool {
	_, key = splitKey(key)
	own := []string{"mode", "apply_delay", "failover.zone", "failover.priority"}
	return slices.Contains(own, key)
}

// dependsOnMembers reports whether a setting is valid only with certain members. They may change
// before a node joins, and it gets the cluster's value then.
func dependsOnMembers(key string) bool {
	_, key = splitKey(key)
	keys := []string{"sync.members", "sync.k", "failover.preferred", "failover.take_back"}
	return slices.Contains(keys, key)
}

// isOwnAddress reports whether a setting is a host and port of the node itself.
func isOwnAddress(key string) bool {
	endsKey := func(suffix string) bool { return strings.HasSuffix(key, suffix) }
	return slices.ContainsFunc([]string{"listen", "announce", "client.tcp", "admin.http"}, endsKey)
}

// listensElsewhere reports whether a setting gives n an address that its machine may not have.
func listensElsewhere(n Node, key string, value *yaml.Node) bool {
	if !isOwnAddress(key) {
		return false
	}
	own := []string{n.Host, "", "0.0.0.0", "::", "127.0.0.1", "::1", "localhost"}
	return slices.ContainsFunc(valuesOf(value), func(addr string) bool {
		host, _ := splitAddr(addr)
		return !slices.Contains(own, host)
	})
}

// editedKeys returns the settings in which any of the folders differs from what init writes.
func (c *Cluster) editedKeys(folders []nodeFolder) (keys []string, err error) {
	for _, f := range folders {
		text, err := c.NodeConfig(f.node())
		if err != nil {
			return nil, err
		}
		generated, err := parseDocument(text)
		if err != nil {
			return nil, err
		}
		for _, s := range slices.Concat(f.doc.settings(), generated.settings()) {
			skip := s.key == "peers" || s.key == "join" || slices.Contains(keys, s.key)
			if !skip && !sameValue(f.doc.get(s.key), generated.get(s.key)) {
				keys = append(keys, s.key)
			}
		}
	}
	return keys, nil
}

// configWithEdits returns the configuration of n with the edits that all models have, and the keys
// of the other edits.
func (c *Cluster) configWithEdits(n Node, models []nodeFolder) ([]byte, []string, error) {
	text, err := c.NodeConfig(n)
	if err != nil {
		return nil, nil, err
	}
	keys, err := c.editedKeys(models)
	if err != nil || len(keys) == 0 {
		return text, nil, err
	}
	doc, err := parseDocument(text)
	if err != nil {
		return nil, nil, err
	}
	var omitted []string
	for _, key := range keys {
		value := models[0].valueFor(n, key)
		differs := func(f nodeFolder) bool { return !sameValue(f.valueFor(n, key), value) }
		switch {
		case dependsOnMembers(key):
		case describesOneNode(key), slices.ContainsFunc(models, differs),
			len(models) == 1 && listensElsewhere(n, key, value):
			omitted = append(omitted, key)
		default:
			doc.set(key, value)
		}
	}
	text, err = doc.text()
	return text, omitted, err
}

// valueFor returns a setting of f, with the host and the certificate of n in place of its own.
func (f nodeFolder) valueFor(n Node, key string) *yaml.Node {
	return copyValue(f.doc.get(key), func(value string) string {
		if host, port, err := net.SplitHostPort(value); err == nil && host == f.host() {
			return net.JoinHostPort(n.Host, port)
		}
		if dir, file := filepath.Split(value); f.isCertificate(file) {
			return dir + n.Name + filepath.Ext(file)
		}
		return value
	})
}

func (f nodeFolder) isCertificate(file string) bool {
	return file == f.Node+".crt" || file == f.Node+".key"
}

// sharedFiles returns the files that are the same in all models, such as the credentials of the
// archive, and the names of those that are not, or that cannot be copied.
func sharedFiles(models []nodeFolder) (shared files, omitted []string, err error) {
	shared = files{}
	copies := map[string]int{}
	for _, f := range models {
		err := fs.WalkDir(os.DirFS(f.dir), ".", func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() || name == ConfigFile || f.isCertificate(name) {
				return err
			}
			path := filepath.Join(f.dir, name)
			if !isRegularFile(path) || f.isCertificate(e.Name()) {
				omitted = append(omitted, name)
				return nil
			}
			content, err := os.ReadFile(path)
			if copies[name] == 0 || bytes.Equal(shared[name], content) {
				shared[name] = content
				copies[name]++
			}
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	for name, n := range copies {
		if n < len(models) {
			delete(shared, name)
			omitted = append(omitted, name)
		}
	}
	slices.Sort(omitted)
	return shared, slices.Compact(omitted), nil
}

// isRegularFile follows links.
func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
