package node

import (
	"bufio"
	"context"
	"io"
	"slices"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

func TestHotKeysCountEveryWayIn(t *testing.T) { bubble.Test(t, testHotKeysCountEveryWayIn) }
func testHotKeysCountEveryWayIn(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Forward = true })
	conn := c.nodes["c"].serve(t)()
	replies := bufio.NewScanner(conn)
	send := func(commands string) {
		if _, err := io.WriteString(conn, commands+"\nPING\n"); err != nil {
			t.Error(err)
		}
		for replies.Scan() && replies.Text() != "+PONG" {
			t.Log(replies.Text())
		}
	}
	count := func(ctx context.Context, through string) (admin.HotKeysResult, error) {
		req := admin.HotKeysRequest{Node: "a", Duration: 5 * time.Second, Top: 3}
		return admin.HotKeys.Run(ctx, c.nodes[through].group.API(), req, nil)
	}
	interrupted, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := count(interrupted, "a"); err == nil {
		t.Fatal("the count outlasted its caller")
	}
	send("SET k 0")
	time.AfterFunc(time.Second, func() {
		send("GET k\nMSET k 1 rare 1\nMULTI\nINCR k\nEXEC\nREPLD.ONCE id 1000 INCR k")
		send(`EVAL "for i=1,300 do redis.call('incr','inner') end redis.call('get',KEYS[1])" 1 k`)
		send("SELECT 2\nGET \"\\xff\"\nEXISTS \"\\xff\"")
		if _, err := count(t.Context(), "a"); err == nil {
			t.Error("two counts ran at once")
		}
	})
	got, err := count(t.Context(), "b")
	want := []admin.HotKey{
		{Group: "default", Node: "a", Name: "inner", Writes: 300},
		{Group: "default", Node: "a", Name: "k", Reads: 2, Writes: 3},
		{Group: "default", Node: "a", Name: `\xff`, Database: 2, Reads: 2},
	}
	if err != nil || got.Accesses != 308 || !slices.Equal(got.Keys, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
