package server

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"

	"repld/test/support/seed"
)

var hashed = sha256.Sum256([]byte("r"))

var aclText = `
# who may do what
user shop on >s1 >s2 ~cart:* %R~price:* %W~log:* +@read +@write +@connection +@transaction +acl|whoami -flushall -client|kill
user report on #` + hex.EncodeToString(hashed[:]) + ` allkeys +@read +@connection +acl|whoami
user root on >root allkeys +@all
user gone off >g ~* +@all
`

// Security: SEC10.
func FuzzParseACL(f *testing.F) {
	seed.Add(f, aclText)
	seed.Add(f, "user a on >x %RW~a allkeys +@all -get")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseACL(text)
		if err != nil {
			return
		}
		for _, u := range a.Users {
			if u.On && len(u.Passwords) == 0 {
				t.Errorf("%q lets anybody be %s", text, u.Name)
			}
		}
	})
}
