//go:build integration

package importfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestImportStopsWhereDialectsDiffer(t *testing.T) {
	sources := map[string]string{
		"8.2": preamble("redis-ver", "8.2.0"), "8.0": preamble("redis-ver", "8.0.3"),
		"valkey": preamble("valkey-ver", "9.1.0"), "unknown": "",
	}
	valkey := []string{"valkey", "unknown"}
	all := append([]string{"8.2", "8.0"}, valkey...)
	for command, stopsAt := range map[string][]string{
		"JSON.DEL doc $":                      nil,
		"JSON.DEL doc $.a[-1]":                nil,
		"JSON.CLEAR doc":                      nil,
		"JSON.MSET doc $['..'] 1 doc a[0] 2":  nil,
		"JSON.NUMINCRBY doc $.a[0] 0.05":      nil,
		"JSON.MSET doc $.b 1 doc $..a 2":      valkey,
		"JSON.SET doc $.a[*] 1":               valkey,
		"JSON.ARRTRIM doc $.a 0 -1":           valkey,
		"JSON.CLEAR doc $.a[2]":               valkey,
		"JSON.NUMMULTBY doc $.a[1] 1.5":       valkey,
		`JSON.MERGE doc $ {"a":{"x":null}}`:   valkey,
		"JSON.FORGET doc a":                   {"8.0", "unknown"},
		"JSON.DEL doc $.a[?(@>1)]":            all,
		"JSON.DEL doc $.a[-5]":                all,
		"JSON.SET doc $.a [0.123] FPHA FP16":  all,
		"JSON.NUMINCRBY doc $.a[0,0] 1":       all,
		"JSON.MERGE doc $..* {}":              all,
		"JSON.MSET doc $.a [1] doc $.a[-1] 9": all,
		"JSON.SET doc $.x.y 1":                all,
		"JSON.MSET doc $.x {} doc $.x.y 1":    all,
	} {
		for source, base := range sources {
			d, err := open(t, "-", base+encode(`JSON.SET doc $ {"a":[1,2,true]}`, command))
			if err != nil {
				t.Fatal(err)
			}
			if stopped := strings.Contains(fmt.Sprint(d.Summary.Rejected), `"doc"`); stopped != slices.Contains(stopsAt, source) {
				t.Errorf("%s from %s: rejected %v", command, source, d.Summary.Rejected)
			}
		}
	}
}
