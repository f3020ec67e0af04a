package json

import (
	"encoding/hex"
	"strings"
	"testing"

	"repld/internal/redis/json/document"
	"repld/test/support/seed"
)

// cborCases maps hexadecimal CBOR to its document, or to "" if it is refused.
var cborCases = map[string]string{
	"a2 617a 01 6161 83f4f5f6":            `{"z":1,"a":[false,true,null]}`,
	"83 80 a0 64220ac3a9":                 `[[],{},"\"\né"]`,
	"83 1903e8 3863 3b7fffffffffffffff":   `[1000,-100,-9223372036854775808]`,
	"83 f93e00 f9c400 fb3fb999999999999a": `[1.5,-4.0,0.1]`,
	"fa3dcccccd":                          `0.10000000149011612`,

	"d840 42 01ff":                `[1,255]`,
	"d848 42 01ff":                `[1,-1]`,
	"d845 42 01ff":                `[65281]`,
	"d84e 44 feffffff":            `[-2]`,
	"d854 48 084d 00b8 0070 0000": `[20.125,-0.5,8192.0,0.0]`,
	"da00010000 44 8049 4940":     `[1048576.0,3.140625]`,
	"d855 44 cdcccc3d":            `[0.1]`,
	"d855 44 0000004f":            `[2147483648.0]`,
	"d856 48 9a9999999999b93f":    `[0.1]`,

	"01 01":               "", // trailing data
	"82 01":               "",
	"9b ffffffffffffffff": "",
	"9f 01 ff":            "", // indefinite length
	"a1 01 01":            "",
	"61 ff":               "",
	"41 00":               "",
	"f97e00":              "", // NaN
	"d854 42 007c":        "", // infinity
	"d841 42 0001":        "", // big-endian
	"d855 43 000000":      "",
	"3b 8000000000000000": "",

	strings.Repeat("81", 200) + "01":     "",
	strings.Repeat("81", 100_000) + "01": "",
}

func fromHex(t testing.TB, text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestDecodeCBOR(t *testing.T) {
	for input, want := range cborCases {
		got, err := decodeCBOR(fromHex(t, input))
		if (err != nil) != (want == "") || (err == nil && string(got) != want) {
			t.Errorf("%.60s: %s, %v; want %s", input, got, err, want)
		}
	}
}

func FuzzDecodeCBOR(f *testing.F) {
	for input := range cborCases {
		seed.Add(f, fromHex(f, input))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := decodeCBOR(data)
		if err != nil {
			return
		}
		if err := document.Check(text); err != nil {
			t.Fatalf("%s is not normalized: %v", text, err)
		}
	})
}
