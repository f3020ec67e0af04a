package usage

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/operate/admin"
)

func TestPrefixes(t *testing.T) {
	keys := []string{"a", "a:b:1", "a:c", "a:d/1", "a:d:1", "a:e", "z"} // of 1, 2, 4, ... bytes
	for want, req := range map[string]admin.UsageRequest{
		"=65 a:=62 rest=0":                   {},
		"=65 a:=44 a:d:=16 a:b:=2 rest=0":    {Depth: 2},
		"=65 a:=44 rest=18":                  {Depth: 2, Top: 2},
		"a:=36 a:d:=16 a:d/=8 a:b:=2 rest=0": {Prefix: "a:", Separators: ":/"},
	} {
		if err := req.Normalize(); err != nil {
			t.Fatal(err)
		}
		r := NewReport(req)
		for i, key := range keys {
			if strings.HasPrefix(key, req.Prefix) {
				r.Add(kv.KeySize{Key: []byte(key), Type: kv.TypeString, Bytes: 1 << i})
			}
		}
		out, got := r.Finish(), ""
		for _, p := range out.Prefixes {
			got += fmt.Sprintf("%s=%d ", p.Name, p.Bytes)
		}
		if got += fmt.Sprint("rest=", out.OtherPrefixes.Bytes); got != want {
			t.Errorf("%+v: got %s, want %s", req, got, want)
		}
	}
}

// Every key has its own long, binary prefix.
func TestReportIsBounded(t *testing.T) {
	r := NewReport(admin.UsageRequest{Separators: ":", Depth: 1, Top: 200})
	for i := range int64(2000) {
		r.Add(kv.KeySize{Key: fmt.Appendf(nil, "%04d%s:", i, strings.Repeat("\xff", 1000)), Type: kv.TypeHash, Bytes: i})
		if len(r.open) > 2 {
			t.Fatalf("%d prefixes are open", len(r.open))
		}
	}
	out := r.Finish()
	if text, err := json.Marshal(out); err != nil || len(text) >= 1<<20 {
		t.Errorf("the result has %d bytes: %v", len(text), err)
	}
	if k := out.LargestKeys[0]; !strings.HasPrefix(k.Name, `1999\xff`) || !k.Truncated || out.OtherPrefixes.Keys != 1800 {
		t.Errorf("largest key %+v, other prefixes %+v", k, out.OtherPrefixes)
	}
}
