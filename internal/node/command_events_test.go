package node

import (
	"bufio"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
	"repld/test/support/respclient"
)

func TestBulkActionsAreInTheJournal(t *testing.T) { bubble.Test(t, testBulkActionsAreInTheJournal) }
func testBulkActionsAreInTheJournal(t *testing.T) {
	c := newCluster(t, 1, func(string, *Options) {}, "a", "b")
	c.start()
	c.promote("a")
	a := c.nodes["a"]
	start := a.events.LastSeq()
	dial := a.serve(t)
	for _, command := range []string{"FLUSHDB", "FLUSHDB", "FLUSHDB", "CONFIG SET slowlog-max-len 4711"} {
		conn := dial()
		fmt.Fprint(conn, command+"\r\n")
		_, err := respclient.Read(bufio.NewReader(conn))
		requireNoError(t, err)
	}
	a.group.API().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", admin.PathExport, nil))

	var got []string
	all, _ := a.events.Since(start, 0)
	for _, e := range all {
		if e.Kind == events.Audit {
			got = append(got, e.AttrText("verb"))
		}
		if e.Kind == events.Command && e.AttrText("client") != "" {
			got = append(got, strings.Join([]string{e.AttrText("user"), e.AttrText("command"), e.AttrText("target")}, " "))
		}
	}
	if want := []string{"default flushdb 0", "default config set slowlog-max-len", "export"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
