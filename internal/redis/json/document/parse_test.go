package document

import (
	"strings"
	"testing"
)

func TestNormalize(t *testing.T) {
	for input, want := range map[string]string{
		"\ufeff{ \"b\" : [ 1 , true ],\r\n\"a\":null }\n":   `{"b":[1,true],"a":null}`,
		`[{"a":1,"b":{},"\u0061":{"c":1,"c":2}}]`:           `[{"a":{"c":2},"b":{}}]`,
		`"\u00e9\/\u000A\u001F<\u2028\ud83d\ude00"`:         "\"é/\\n\\u001f<\u2028😀\"",
		`[1.50,1E3,1e308,-0,1e15,1e16,0.00001,0.0000015]`:   `[1.5,1000.0,1e308,-0.0,1000000000000000.0,1e16,0.00001,1.5e-6]`,
		`[18446744073709551615,18446744073709551616]`:       `[18446744073709551615,1.8446744073709552e19]`,
		`[-9223372036854775808,-9223372036854775809]`:       `[-9223372036854775808,-9.223372036854776e18]`,
		strings.Repeat("[", 127) + strings.Repeat("]", 127): strings.Repeat("[", 127) + strings.Repeat("]", 127),
	} {
		if got, err := Normalize([]byte(input)); err != nil || string(got) != want || Check(got) != nil {
			t.Errorf("%s: got %s, %v; want %s", input, got, err, want)
		}
	}
}

func TestInvalidInputNamesTheCause(t *testing.T) {
	for input, want := range map[string]string{
		"": "expected a value", "1 2": "column 3: trailing", "[\n1,\nx]": "line 3 column 1", `{"a":1`: "EOF",
		"\"\xe9\"": "UTF-8", "\xff\xfe1\x00": "UTF-16", `"\ud800"`: "surrogate", "1e999": "out of range",
		strings.Repeat("[", 128) + strings.Repeat("]", 128): "127",
	} {
		if _, err := Parse([]byte(input)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", input, err, want)
		}
	}
}

func TestRoundArrays(t *testing.T) {
	for p, want := range map[Precision]string{
		BFloat16: `[[3.14,1.0,1e-9],[257],0.123456789]`,
		Float16:  `[[3.14,1.0,0.0],[257],0.123456789]`,
		Float32:  `[[3.1415927,1.0,1e-9],[257],0.123456789]`,
		Float64:  `[[3.14159265,1.0,1e-9],[257],0.123456789]`,
	} {
		got, err := p.RoundArrays(Literal{Text: []byte(`[[3.14159265,1,1e-9],[257],0.123456789]`)})
		if err != nil || string(got.Text) != want {
			t.Errorf("%v: got %s, %v; want %s", p, got.Text, err, want)
		}
	}
	if f, err := Float16.Round(65520); err == nil {
		t.Errorf("65520 fits into 16 bits as %v", f)
	}
}
