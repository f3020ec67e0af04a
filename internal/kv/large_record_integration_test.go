//go:build integration

package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The records are large enough to have gaps, several blocks and compactions. Some writes happen
// during a scan, which must not see them.
func TestLargeRecordsMatchAModel(t *testing.T) {
	for kind, names := range orderedKinds {
		rng := rand.New(rand.NewPCG(1, 2))
		f, model := newUploadFixture(t), map[string]string{}
		f.record((*Txn).RaiseFormat)
		set := func(x *Txn) error {
			name, value := memberName(rng.IntN(300)), fmt.Sprintf("%*d", rng.IntN(8000), rng.Int())
			model[string(name)] = value
			return names.set(x, name, []byte(value))
		}
		compare := func(x *Txn) error {
			at, reverse, before := memberName(rng.IntN(300)), rng.IntN(2) == 0, maps.Clone(model)
			maps.DeleteFunc(before, func(name, _ string) bool { return (name < string(at)) != reverse })
			want := slices.Sorted(maps.Keys(before))
			if reverse {
				slices.Reverse(want)
			}
			var got []string
			err := names.scan(x, at, reverse, func(name, value []byte) bool {
				got = append(got, string(name))
				return string(value) == before[string(name)] && (rng.IntN(30) > 0 || set(x) == nil)
			})
			if !slices.Equal(got, want) {
				t.Fatalf("%s: a scan returns %q, want %q: %v", kind, got, want, err)
			}
			return err
		}
		for record := range 4 {
			f.record(func(x *Txn) (err error) {
				for step := 0; step < 2000 && err == nil; step++ {
					switch n := rng.IntN(20); {
					case record == 2 && step == 300:
						clear(model)
						err = x.Clear()
					case n < 4 || step < 10:
						err = compare(x)
					case n == 4:
						for i := rng.IntN(300); rng.IntN(80) > 0; i++ {
							delete(model, string(memberName(i)))
							err = names.delete(x, memberName(i))
						}
					default:
						err = set(x)
					}
				}
				if x.payload.Len() > x.Size()*2/3 {
					t.Errorf("%s: %d of %d bytes are kept", kind, x.payload.Len(), x.Size())
				}
				return err
			})
			if record%2 == 0 {
				f.apply()
			}
		}
	}
}
