package layout

import (
	"reflect"
	"testing"

	"repld/test/support/seed"
)

func FuzzModuleMeta(f *testing.F) {
	seed.Add(f, ModuleMeta{Module: 7, Inline: []byte("{}")}.Append(nil))
	chunked := ModuleMeta{Module: 7, Rows: 300, Chunks: []Chunk{{200, 3000}, {0, 1}}}.Append(nil)
	for n := range len(chunked) + 1 {
		seed.Add(f, chunked[:n])
	}
	decode := func(body []byte) (ModuleMeta, error) {
		e, err := DecodeMeta(AppendMeta(nil, TypeModule, body, 0))
		if err != nil {
			return ModuleMeta{}, err
		}
		return e.ModuleMeta()
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := decode(body)
		if err != nil {
			return
		}
		if again, err := decode(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v is read back as %+v, %v", m, again, err)
		}
	})
}
