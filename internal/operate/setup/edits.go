package setup

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

// describesOneNode reports whether a setting is never passed on to another node.
func describesOneNode(key string) bool {
	_, key = splitKey(key)
	own := []string{"mode", "apply_delay", "failover.zone", "failover.priority"}
	return slices.Contains(own, key)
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
		case isTemporary(value): // the node gets the cluster's value when it joins
		case describesOneNode(key) || slices.ContainsFunc(models, differs):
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
// archive, and the names of those that are not.
func sharedFiles(models []nodeFolder) (shared files, omitted []string, err error) {
	shared = files{}
	copies := map[string]int{}
	for _, f := range models {
		entries, err := os.ReadDir(f.dir)
		if err != nil {
			return nil, nil, err
		}
		for _, e := range entries {
			name := e.Name()
			if !e.Type().IsRegular() || name == ConfigFile || f.isCertificate(name) {
				continue
			}
			content, err := os.ReadFile(filepath.Join(f.dir, name))
			if err != nil {
				return nil, nil, err
			}
			if copies[name] == 0 || bytes.Equal(shared[name], content) {
				shared[name] = content
				copies[name]++
			}
		}
	}
	for name, n := range copies {
		if n < len(models) {
			delete(shared, name)
			omitted = append(omitted, name)
		}
	}
	slices.Sort(omitted)
	return shared, omitted, nil
}
