package textfile

import "testing"

func TestDecode(t *testing.T) {
	for in, want := range map[string]string{
		"":                                      "",
		"secret \r\n":                           "secret \r\n",
		"\xef\xbb\xbfsecret":                    "secret",
		"\xff\xfes\x00\xe4\x00\r\x00\n\x00":     "sä\r\n",
		"\xfe\xff\x00s\x00\xe4\xd8\x3d\xde\x00": "sä😀",
		"\xff\xfes\x00\x01":                     "s\ufffd",
		"\xff\xfe":                              "",
		"s\xe4":                                 "s\xe4",
		"\xef\xbb\xbfs\xe4":                     "s\xe4",
		"\xff\xfe\xac\x20\xac\x20\xac\x20\xac\x20": "€€€€", // longer than the input
		"a\xef\xbb\xbf": "a\xef\xbb\xbf",
	} {
		if got := string(ToUTF8([]byte(in))); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
