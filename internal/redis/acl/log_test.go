package acl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/commands"
)

func TestLogGroupsRecentEvents(t *testing.T) {
	var l Log
	l.SetMaxLen(2)
	for i, user := range []string{"a", "b", "a"} {
		l.Add(Event{User: user}, "", time.Unix(int64(i), 0))
	}
	l.Add(Event{User: "a"}, "", time.Unix(100, 0))
	got := ""
	for _, e := range l.last(10) {
		got += fmt.Sprintf("%d:%s*%d ", e.id, e.User, e.count)
	}
	if want := "0:a*2 2:a*1 "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSecretsAreHidden(t *testing.T) {
	list, err := Parse(commands.NewTable(), "user a on >x >secret <secret ~a:* &a")
	if err != nil {
		t.Fatal(err)
	}
	u := list.Users["a"]
	if shown := u.Rules + u.rights; strings.Contains(shown, "secret") {
		t.Errorf("a removed password is shown: %s", shown)
	}
	for reason, want := range map[Reason]bool{ReasonCommand: true, ReasonKey: false, ReasonChannel: false} {
		if got := u.maySeeObject(Event{Denial: Denial{reason, "b"}, User: "b"}); got != want {
			t.Errorf("another user's %s is shown: %t", reason, got)
		}
	}
}
