package serial

import (
	"maps"
	"slices"
)

// version holds the vertices that wrote and read one version of a key.
type version struct {
	writer  int // noVertex if no reply identifies it
	readers []int
}

// versions are the observed versions of one key, by number.
type versions map[int]*version

func (vs versions) at(n int) *version {
	if vs[n] == nil {
		vs[n] = &version{writer: noVertex}
	}
	return vs[n]
}

// committedVersions collects the versions that committed transactions wrote and read.
func (c *checker) committedVersions(accesses []access) versions {
	vs := versions{}
	for i, a := range accesses {
		if !a.committed() {
			continue
		}
		before := a.version()
		if a.Writes() {
			before--
			c.setWriter(vs, a.version(), a)
		} else {
			v := vs.at(before)
			v.readers = append(v.readers, a.vertex)
		}
		if before < 0 || i > 0 && accesses[i-1].txn == a.txn && accesses[i-1].version() != before {
			c.report(Internal, "%v in %v", a.Op, a.txn)
		}
	}
	return vs
}

func (c *checker) setWriter(vs versions, n int, a access) {
	v := vs.at(n)
	if v.writer != noVertex && v.writer != a.vertex {
		c.report(Divergence, "%v and %v both wrote version %d of %s",
			c.graph.history[v.writer], a.txn, n, a.Key)
		return
	}
	v.writer = a.vertex
}

// addVersionOrder adds the dependencies of one key. An auxiliary vertex replaces a writer that is
// not known, so that the readers of different versions are still ordered.
func (g *graph) addVersionOrder(key string, vs versions) {
	var previous *version
	for _, n := range slices.Sorted(maps.Keys(vs)) {
		v := vs[n]
		if v.writer == noVertex {
			v.writer = g.addVertex()
		}
		if previous != nil {
			g.addOverwrite(key, previous, v.writer)
		}
		for _, reader := range v.readers {
			g.add(edge{v.writer, reader, writeRead, key})
		}
		previous = v
	}
}

// addOverwrite orders writer after all transactions that wrote or read v.
func (g *graph) addOverwrite(key string, v *version, writer int) {
	g.add(edge{v.writer, writer, writeWrite, key})
	for _, reader := range v.readers {
		g.add(edge{reader, writer, readWrite, key})
	}
}
