package document

// Patch is a merge patch of RFC 7396.
type Patch struct {
	root  Value
	depth int
}

// NewPatch returns l as a patch for documents with the budget b.
func NewPatch(l Literal, b *Budget) Patch { return Patch{root: New(l.Text, b).Root(), depth: l.depth} }

// Merge applies p to v. It edits only the members that p names.
func (v Value) Merge(p Patch) {
	v.admit(p.depth)
	v.merge(p.root)
}

func (v Value) merge(patch Value) {
	if v.Kind() != Object || patch.Kind() != Object {
		v.doc.isCut = v.doc.isCut || (patch.Kind() == Null && v.Kind() != Null)
		v.Set(Literal{Text: withoutNulls(patch)})
		return
	}
	pending, members := patch.members(), 0
	var removed []Value
	for _, member := range v.Children() {
		members++
		change, ok := pending[string(member.quotedName())]
		if !ok {
			continue
		}
		delete(pending, string(member.quotedName()))
		if change.Kind() == Null {
			removed = append(removed, member)
		} else {
			member.merge(change)
		}
	}
	members -= v.doc.Remove(removed...)
	var added [][]byte
	for _, change := range patch.Children() {
		if _, ok := pending[string(change.quotedName())]; ok && change.Kind() != Null {
			added = append(added, []byte(","), change.quotedName(), []byte(":"), withoutNulls(change))
		}
	}
	if len(added) > 0 {
		v.appendChildren(v.doc.concat(added...), members > 0)
	}
}

// withoutNulls returns the text of a part of a patch, without the members that stand for removals.
func withoutNulls(patch Value) []byte {
	d := &Document{text: patch.Text(), budget: patch.doc.budget}
	if d.Remove(appendNulls(nil, d.Root())...) == 0 {
		return d.text
	}
	return d.Edited()
}

func appendNulls(nulls []Value, v Value) []Value {
	if v.Kind() != Object {
		return nulls
	}
	for _, member := range v.Children() {
		if member.Kind() == Null {
			nulls = append(nulls, member)
		}
		nulls = appendNulls(nulls, member)
	}
	return nulls
}
