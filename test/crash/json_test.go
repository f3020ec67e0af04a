//go:build integration

package crash

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// treeNode is the model of a document. encoding/json gives it the text that repld must have.
type treeNode struct {
	Count    int         `json:"count"`
	Text     string      `json:"text"`
	Children []*treeNode `json:"children"`
}

func marshal(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func drawText(r *rand.Rand) string {
	return strings.Repeat(fmt.Sprint(r.IntN(1000), `"é],`), []int{0, 1, 40, 500}[r.IntN(4)])
}

func drawTree(r *rand.Rand, children int) *treeNode {
	n := &treeNode{Text: drawText(r), Children: []*treeNode{}}
	for range children {
		n.Children = append(n.Children, drawTree(r, r.IntN(2)))
	}
	return n
}

func (n *treeNode) addToAll(by int) {
	n.Count += by
	for _, child := range n.Children {
		child.addToAll(by)
	}
}

// edit changes the tree at or below path, and returns the command that does the same.
func (n *treeNode) edit(r *rand.Rand, path string) []string {
	at := r.IntN(max(1, len(n.Children)))
	childPath := fmt.Sprintf("%s.children[%d]", path, at)
	switch kind := r.IntN(12); {
	case kind < 2 || len(n.Children) == 0:
		n.Children = append(n.Children, drawTree(r, 1))
		return []string{"JSON.ARRAPPEND", "doc", path + ".children", marshal(n.Children[len(n.Children)-1])}
	case kind == 2:
		n.Children = slices.Insert(n.Children, at, drawTree(r, 0))
		return []string{"JSON.ARRINSERT", "doc", path + ".children", fmt.Sprint(at), marshal(n.Children[at])}
	case kind == 3:
		n.Children = slices.Delete(n.Children, at, at+1)
		return []string{"JSON.DEL", "doc", childPath}
	case kind == 4:
		n.Children = n.Children[at:]
		return []string{"JSON.ARRTRIM", "doc", path + ".children", fmt.Sprint(at), "-1"}
	case kind == 5:
		n.addToAll(77)
		return []string{"JSON.NUMINCRBY", "doc", path + "..count", "77"}
	case kind == 6:
		more := drawText(r)
		n.Text += more
		return []string{"JSON.STRAPPEND", "doc", path + ".text", marshal(more)}
	case kind == 7:
		n.Text = drawText(r)
		return []string{"JSON.MERGE", "doc", path, `{"text":` + marshal(n.Text) + "}"}
	case kind == 8:
		*n = *drawTree(r, r.IntN(12))
		return []string{"JSON.SET", "doc", path, marshal(n)}
	}
	return n.Children[at].edit(r, childPath)
}

// After a power failure during random edits, the document equals the model after the last
// acknowledged edit, or after the one in flight (R1).
func TestDocumentEqualsModelAfterPowerFailure(t *testing.T) {
	s, r := newSolo(t), rand.New(rand.NewPCG(1, 2))
	s.start()
	_, err := s.host.client.Do("CONFIG", "SET", "json-enabled", "yes")
	s.must(err)
	texts, ackedAt := []string{""}, []int{s.disk.Clock().Now()}
	tree := drawTree(r, 12)
	for command := []string{"JSON.SET", "doc", "$", marshal(tree)}; len(texts) < 150; command = tree.edit(r, "$") {
		_, err := s.host.client.Do(command...)
		s.must(err)
		texts = append(texts, marshal(tree))
		ackedAt = append(ackedAt, s.disk.Clock().Now())
		s.must(s.host.requireDocument(texts[len(texts)-1:]))
	}
	s.must(s.host.stop())

	all := slices.DeleteFunc(cases(s.disk, s.disk.Clock().Now()), func(c crashCase) bool { return c.at < ackedAt[0] })
	run(t, all, budget(t, 8), func(c crashCase) error {
		acked, _ := slices.BinarySearch(ackedAt, c.at+1)
		image := s.disk.Crash(c.at, c.policy)
		h := &host{name: "a", fs: image}
		if err := h.start(); err != nil {
			return err
		}
		return errors.Join(h.waitActive(), h.requireDocument(texts[acked-1:min(acked+1, len(texts))]), h.stop(), verify(image))
	})
}

func (h *host) requireDocument(oneOf []string) error {
	got, err := h.client.Do("JSON.GET", "doc")
	if err == nil && !slices.Contains(oneOf, got[0]) {
		err = &wrongDataError{fmt.Errorf("the document is %.300q, want one of %.300q", got[0], oneOf)}
	}
	return err
}
