package hash

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/test/support/commandtest"
	"repld/test/support/testenv"
)

// modelField is a hash field as a client sees it.
type modelField struct {
	value string
	at    int64 // expiry in Unix milliseconds; 0 means none
}

// modelHash is a map-based reference model of one hash. Expired fields are deleted before each
// command.
type modelHash struct {
	*rand.Rand
	fields map[string]modelField
	now    int64
}

// randomFields returns a few random field names.
func (m *modelHash) randomFields(names int) []string {
	list := make([]string, 1+m.IntN(3))
	for i := range list {
		list[i] = "f" + strconv.Itoa(m.IntN(names))
	}
	return list
}

// each builds an array reply by calling fn for each field.
func (m *modelHash) each(fields []string, fn func(name string, f modelField, ok bool) string) string {
	reply := "*" + strconv.Itoa(len(fields))
	for _, name := range fields {
		f, ok := m.fields[name]
		reply += " " + fn(name, f, ok)
	}
	return reply
}

func bulkOf(s string, ok bool) string {
	if !ok {
		return "$-1"
	}
	return fmt.Sprintf("$%d %s", len(s), s)
}

// command returns a random command and the model's reply to it.
func (m *modelHash) command(names int) (args []string, reply string) {
	fields := m.randomFields(names)
	counted := append([]string{"FIELDS", strconv.Itoa(len(fields))}, fields...)
	ttl := int64(m.IntN(20_000))
	until := func(name string, f modelField, at int64) {
		if f.at = at; at != 0 && at <= m.now {
			delete(m.fields, name)
			return
		}
		m.fields[name] = f
	}
	switch m.IntN(11) {
	case 0, 1:
		n := 0
		args = []string{"HSET", "h"}
		for _, name := range fields {
			if _, ok := m.fields[name]; !ok {
				n++
			}
			m.fields[name] = modelField{value: strconv.Itoa(m.IntN(100))}
			args = append(args, name, m.fields[name].value)
		}
		return args, ":" + strconv.Itoa(n)
	case 2, 3:
		args = []string{"HSETEX", "h", "PX", strconv.FormatInt(ttl, 10), "FIELDS", strconv.Itoa(len(fields))}
		for _, name := range fields {
			value := strconv.Itoa(m.IntN(100))
			until(name, modelField{value: value}, m.now+ttl)
			args = append(args, name, value)
		}
		return args, ":1"
	case 4, 5:
		condition := []string{"NX", "XX", "GT", "LT"}[m.IntN(4)]
		return append([]string{"HPEXPIREAT", "h", strconv.FormatInt(m.now+ttl-100, 10), condition}, counted...), m.each(fields, func(name string, f modelField, ok bool) string {
			at := m.now + ttl - 100
			allowed := map[string]bool{"NX": f.at == 0, "XX": f.at != 0, "GT": f.at != 0 && at > f.at, "LT": f.at == 0 || at < f.at}[condition]
			switch {
			case !ok:
				return ":-2"
			case !allowed:
				return ":0"
			}
			if until(name, f, at); at <= m.now {
				return ":2"
			}
			return ":1"
		})
	case 6:
		return append([]string{"HPERSIST", "h"}, counted...), m.each(fields, func(name string, f modelField, ok bool) string {
			switch {
			case !ok:
				return ":-2"
			case f.at == 0:
				return ":-1"
			}
			until(name, f, 0)
			return ":1"
		})
	case 7:
		return append([]string{"HGETDEL", "h"}, counted...), m.each(fields, func(name string, f modelField, ok bool) string {
			delete(m.fields, name)
			return bulkOf(f.value, ok)
		})
	case 8:
		return append([]string{"HGETEX", "h", "PX", strconv.FormatInt(ttl, 10)}, counted...), m.each(fields, func(name string, f modelField, ok bool) string {
			if ok {
				until(name, f, m.now+ttl)
			}
			return bulkOf(f.value, ok)
		})
	case 9:
		name := fields[0]
		f := m.fields[name]
		n, _ := strconv.Atoi(f.value)
		f.value = strconv.Itoa(n + 1)
		m.fields[name] = f
		return []string{"HINCRBY", "h", name, "1"}, ":" + f.value
	}
	return append([]string{"HPEXPIRETIME", "h"}, counted...), m.each(fields, func(_ string, f modelField, ok bool) string {
		switch {
		case !ok:
			return ":-2"
		case f.at == 0:
			return ":-1"
		}
		return ":" + strconv.FormatInt(f.at, 10)
	})
}

// TestHashMatchesModel compares the replies to random commands with a model that is independent of
// the storage format. Like the active, it periodically removes expired fields.
func TestHashMatchesModel(t *testing.T) {
	for seed := range testenv.Size[uint64](2, 8) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			d := commandtest.New(t, Commands())
			m := &modelHash{rand.New(rand.NewPCG(seed, 9)), map[string]modelField{}, 0}
			names := []int{5, 400}[seed%2]
			for range 1500 {
				d.Advance(time.Duration(m.IntN(500)) * time.Millisecond)
				m.now = d.Now().UnixMilli()
				maps.DeleteFunc(m.fields, func(_ string, f modelField) bool { return f.at != 0 && f.at <= m.now })
				if m.IntN(20) == 0 {
					d.Update(func(x *kv.Txn) error {
						_, err := collection.RemoveExpiredFields(x, kv.ExpiringHash{Key: []byte("h")}, new(collection.FieldCursor), 1000)
						return err
					})
					if got := d.Do("HLEN", "h"); got != ":"+strconv.Itoa(len(m.fields)) {
						t.Fatalf("HLEN: %s, want %d", got, len(m.fields))
					}
				}
				args, want := m.command(names)
				if got := d.Do(args...); got != want {
					t.Fatalf("%v: got %s, want %s", args, got, want)
				}
				all := strings.Fields(d.Do("HGETALL", "h"))
				wanted := []string{"*" + strconv.Itoa(2*len(m.fields))}
				for name, f := range m.fields {
					wanted = append(wanted, strings.Fields(bulkOf(name, true)+" "+bulkOf(f.value, true))...)
				}
				slices.Sort(all)
				slices.Sort(wanted)
				if !slices.Equal(all, wanted) {
					t.Fatalf("after %v: HGETALL %v, want %v", args, all, wanted)
				}
			}
		})
	}
}
