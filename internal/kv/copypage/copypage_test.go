package copypage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv/layout"
)

// Clusters of different releases exchange pages, and compare hashes of them.
func TestEncoding(t *testing.T) {
	key := Place{Database: 2, Key: []byte("k")}
	var w Writer
	var ops []Op
	for _, c := range []struct {
		op   Op
		want string
	}{
		{Op{Code: Put, Place: key, Whole: true, Type: layout.TypeStream, ExpireAt: 300, Value: []byte("v")}, "01 02 016b 02 01 06 ac02 0176"},
		{Op{Code: Row, Place: key, Name: []byte("n"), Value: []byte("v")}, "05 016e 0176"},
		{Op{Code: NoRow, Place: Place{2, key.Key, true, nil}, Name: []byte("n")}, "04 00 06 016e"},
		{Op{Code: NoRow, Place: Place{2, key.Key, true, []byte("g")}, Name: []byte("n")}, "04 0167 06 016e"},
		{Op{Code: Delete, Place: key}, "01 02 016b 03"},
		{Op{Code: Delete}, "01 00 00 03"},
		{Op{Code: Result, Name: []byte("n"), Value: []byte("v")}, "07 016e 0176"},
		{Op{Code: Script, Permanent: true, Value: []byte("v")}, "08 01 0176"},
		{Op{Code: Shared, Name: []byte("n"), Value: []byte("v")}, "09 016e 0176"},
		{Op{Code: NoShared, Name: []byte("n")}, "0a 016e"},
	} {
		before := len(w.Bytes())
		w.Add(c.op)
		if got := hex.EncodeToString(w.Bytes()[before:]); got != strings.ReplaceAll(c.want, " ", "") {
			t.Errorf("%+v is %s, want %s", c.op, got, c.want)
		}
		ops = append(ops, c.op)
	}
	var decoded []Op
	err := Each(w.Bytes(), func(op Op) error { decoded = append(decoded, op); return nil })
	if err != nil || fmt.Sprint(decoded) != fmt.Sprint(ops) {
		t.Errorf("decoded %v, %v; want %v", decoded, err, ops)
	}
}

func TestMalformedPages(t *testing.T) {
	for name, page := range map[string]string{
		"unknown code":        "0b",
		"database 16":         "011000",
		"truncated key":       "0100026b",
		"no key":              "03",
		"group without a key": "0400",
		"meta row of a group": "010000 0400 03",
		"unknown type":        "010000 02 00 7f 00 00",
		"time overflows":      "010000 02 00 01 ffffffffffffffffff01 00",
		"invalid flag":        "08 02 00",
	} {
		b, _ := hex.DecodeString(strings.ReplaceAll(page, " ", ""))
		if err := Each(b, func(Op) error { return nil }); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
