package document

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"repld/test/support/randomjson"
	"repld/test/support/seed"
)

func decode(text []byte) (tree any) {
	if err := json.Unmarshal(text, &tree); err != nil {
		return err
	}
	return tree
}

// mergeTrees is the algorithm of RFC 7396.
func mergeTrees(target, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	members, ok := target.(map[string]any)
	if !ok {
		members = map[string]any{}
	}
	for name, change := range changes {
		if members[name] = mergeTrees(members[name], change); change == nil {
			delete(members, name)
		}
	}
	return members
}

// editBoth edits random values within v, also within each other, and returns the expected tree.
func editBoth(r *rand.Rand, v Value, l Literal) any {
	if r.IntN(6) == 0 {
		v.Merge(NewPatch(l, v.doc.budget))
		return mergeTrees(decode(v.Text()), decode(l.Text))
	}
	switch v.Kind() {
	case Object:
		return editObject(r, v, l)
	case Array:
		return editArray(r, v, l)
	case String:
		v.Extend(Literal{Text: []byte(`"\""`)})
		return string(v.Unquote()) + `"`
	default:
		return decode(v.Text())
	}
}

func editObject(r *rand.Rand, v Value, l Literal) any {
	tree := map[string]any{}
	var removed []Value
	for _, member := range v.Children() {
		if edited := editBoth(r, member, l); r.IntN(3) > 0 {
			tree[string(member.Name().Unquote())] = edited
		} else {
			removed = append(removed, member, member)
		}
	}
	if _, taken := tree["new"]; v.doc.Remove(removed...) == 0 && !taken {
		v.AddMember([]byte(`"new"`), l)
		tree["new"] = decode(l.Text)
	}
	return tree
}

func editArray(r *rand.Rand, v Value, l Literal) any {
	tree := []any{}
	for _, element := range v.Children() {
		if element.Kind() == Array {
			tree = append(tree, editArray(r, element, l))
		} else {
			tree = append(tree, decode(element.Text()))
		}
	}
	var e Elements
	e.Add(l)
	at := r.IntN(len(tree) + 1)
	if at == len(tree) {
		v.Append(e)
		v.Append(e) // a repeated match changes a value once
		return append(tree, decode(l.Text))
	}
	switch last := at + r.IntN(len(tree)-at); r.IntN(4) {
	case 0:
		v.Element(at).InsertBefore(e)
		return slices.Insert(tree, at, decode(l.Text))
	case 1:
		v.Trim(at, last)
		return tree[at : last+1]
	case 2:
		v.doc.Remove(v.Element(at))
		return slices.Delete(tree, at, at+1)
	}
	v.Clear()
	return []any{}
}

func checkEdits(t *testing.T, r *rand.Rand, text, operand string) {
	old, err := Parse([]byte(text))
	l, operandErr := Parse([]byte(operand))
	if err != nil || operandErr != nil {
		return
	}
	var b Budget
	err = b.Run(func() error {
		d := New(old.Text, &b)
		want := editBoth(r, d.Root(), l)
		if got := d.Edited(); Check(got) != nil || !reflect.DeepEqual(decode(got), want) {
			t.Fatalf("%s with %s:\n got %s\nwant %v", text, operand, got, want)
		}
		if Equal(d.Root(), New(l.Text, &b).Root()) && !reflect.DeepEqual(decode(old.Text), decode(l.Text)) {
			t.Fatalf("%s equals %s", text, operand)
		}
		return nil
	})
	if err != nil && old.depth+l.depth <= MaxDepth {
		t.Fatal(err)
	}
}

func TestRandomEditsEqualThoseOfATree(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		checkEdits(t, r, randomjson.Value(r, 3), randomjson.Value(r, 2))
	}
}

func FuzzEdit(f *testing.F) {
	seed.Add(f, `{"a": [1, [2.5e3, "\u00e9\\"]], "b": {"c": null, "c": "x"}}`, `{"b":{"c":null},"d":[null]}`)
	seed.Add(f, `[[1,{"a":1,"b":2}],3]`, `[[1,{"b":2,"a":1}],3]`)
	f.Fuzz(func(t *testing.T, text, operand string) {
		r := rand.New(rand.NewPCG(1, 1))
		for range 5 {
			checkEdits(t, r, text, operand)
		}
	})
}
