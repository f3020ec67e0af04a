package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"repld/test/support/seed"
)

// FuzzEvents: whatever a node sends, the client ends with a Done event or an *Error, and never
// takes an early end for success (R13).
func FuzzEvents(f *testing.F) {
	seed.Add(f, []byte(`{"message":"x"}`+"\n"+`{"done":true,"promote":{"node":"b","allowed":true}}`+"\n"))
	seed.Add(f, []byte(`{"done":true,"code":"refused","error":"no"}`))
	seed.Add(f, []byte("\n\n{"))
	f.Fuzz(func(t *testing.T, b []byte) {
		last, err := readEvents(bytes.NewReader(b), func(e Event) {
			if e.Done {
				t.Fatal("done event handed out as progress")
			}
		})
		_, err = decodeResult[PromoteResult]("a", Promote.Field, last, err)
		var fault *Error
		if err != nil && !errors.As(err, &fault) {
			t.Fatalf("untyped error %v", err)
		}
		var end Event
		if err == nil && (json.Unmarshal(last, &end) != nil || !end.Done) {
			t.Fatal("success without a done event")
		}
	})
}
