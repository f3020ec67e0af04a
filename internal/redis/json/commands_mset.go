package json

import (
	"repld/internal/redis/json/document"
	"repld/internal/redis/json/jsonpath"
)

const errDependentPath refusal = "ERR after JSON.MSET has added to a document or changed a value twice, " +
	"a path must consist of single names and indexes: put that path first, or use MULTI"

// mset plans all writes of a JSON.MSET before it makes one, because an error reply undoes none.
//
// Paths refer to the documents before the command. Only a plain path may depend on an earlier one.
type mset struct {
	*call
	targets map[string]*msetTarget
	writes  []func() error
}

// msetTarget is a key of a JSON.MSET.
type msetTarget struct {
	key     []byte
	doc     *document.Document // with the edits that are not in mset.writes yet
	derived bool               // doc is not the stored document
}

// cmdMSet replies nil if a path has no place for its value.
func cmdMSet(c *call) error {
	if len(c.Args)%3 != 1 {
		return c.FailArity()
	}
	values, err := c.preparedValues()
	if err != nil {
		return err
	}
	m, allApplied := mset{call: c, targets: map[string]*msetTarget{}}, true
	for i, value := range values {
		path, err := c.pathArg(2 + 3*i)
		if err != nil {
			return err
		}
		applied, err := m.plan(c.Args[1+3*i], path, setRequest{value: value})
		if err != nil {
			return err
		}
		allApplied = allApplied && applied
	}
	for i := range values {
		if t := m.targets[string(c.Args[1+3*i])]; t.doc != nil {
			m.addWrite(t)
			t.doc = nil
		}
	}
	for _, write := range m.writes {
		if err := write(); err != nil {
			return err
		}
	}
	return c.replyApplied(allApplied)
}

func (m *mset) plan(key []byte, path *jsonpath.Path, r setRequest) (applied bool, err error) {
	if path.IsRoot() {
		m.targets[string(key)] = &msetTarget{key: key, doc: document.New(r.value.Text, &m.budget), derived: true}
		m.writes = append(m.writes, func() error {
			_, err := m.setRoot(key, r)
			return err
		})
		_, err := m.LookupModuleValue(key, ID)
		return true, err
	}
	t, err := m.target(key)
	if err != nil {
		return false, err
	}
	t.doc.Renew()
	if t.doc.EditsMayAffect(path.Select(t.doc)) {
		m.addWrite(t)
		t.doc = document.New(t.doc.Edited(), &m.budget)
		t.derived = true
	}
	switch {
	case t.derived && m.Replay:
		return false, difference("paths that may depend on each other")
	case t.derived && !path.IsPlain():
		return false, errDependentPath
	}
	return r.plan(t.doc, path)
}

func (m *mset) target(key []byte) (*msetTarget, error) {
	if t := m.targets[string(key)]; t != nil {
		return t, nil
	}
	stored, err := m.OpenModuleValue(key, ID)
	if err != nil {
		return nil, err
	}
	if !stored.Exists {
		return nil, errNotAtRoot
	}
	t := &msetTarget{key: key, doc: document.New(stored.Bytes, &m.budget)}
	m.targets[string(key)] = t
	return t, nil
}

// addWrite adds the write of the edits of t.doc.
func (m *mset) addWrite(t *msetTarget) {
	edits := t.doc.Edits()
	if len(edits) == 0 {
		return
	}
	m.writes = append(m.writes, func() error {
		stored, err := m.OpenModuleValue(t.key, ID)
		if err != nil {
			return err
		}
		defer stored.Release()
		return stored.Replace(edits)
	})
}
