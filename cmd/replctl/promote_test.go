package main

import (
	"errors"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestRefusalListsChanges(t *testing.T) {
	for _, changes := range [][]string{nil, {"c is held at LSN 7"}} {
		var out strings.Builder
		printRefusal(&out, "promote", admin.PromoteResult{Changes: changes}, errors.New("too few nodes"))
		unchanged, listed := strings.Contains(out.String(), "nothing was changed"), strings.Contains(out.String(), "changed: c is held")
		if unchanged != (changes == nil) || listed == unchanged {
			t.Errorf("after the changes %q:\n%s", changes, &out)
		}
	}
}
