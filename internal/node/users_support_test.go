package node

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/server"
	"repld/test/support/respclient"
)

const (
	allRights = "~* &* +@all"
	// userWait is client.forward_wait in these tests.
	userWait = 10 * time.Second
	// closed is the result of a command whose connection has ended.
	closed = "closed"
)

// withUsers enables replicated users and forwarding. The ACL file has the user root.
func withUsers(_ string, o *Options) {
	o.Forward, o.Client.ForwardWait, o.Client.ReplicatedUsers = true, userWait, true
	o.Client.ACL, _ = server.ParseACL("user root on >r " + allRights)
}

// startUserCluster starts a, b and c with automatic failover, and returns the active first.
func startUserCluster(t *testing.T) (c *cluster, f *lan, nodes []string) {
	c, f = newAutoCluster(t, withUsers)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	return c, f, append([]string{active}, c.others(active)...)
}

// userClient is a connection whose replies are one line of text.
type userClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func newUserClient(t *testing.T, conn net.Conn) *userClient {
	return &userClient{t, conn, bufio.NewReader(conn)}
}

// connect connects as the unrestricted default user.
func (m *testNode) connect() *userClient { return newUserClient(m.t, m.serve(m.t)()) }

func (m *testNode) login(user, password string) *userClient {
	m.t.Helper()
	c := m.connect()
	c.expect("AUTH "+user+" "+password, "+OK")
	return c
}

func (c *userClient) send(command string) {
	_, _ = io.WriteString(c.conn, command+"\r\n") // the read reports a failure
}

func (c *userClient) do(command string) string {
	c.send(command)
	return c.read()
}

// read returns the next reply, with an array as its elements separated by spaces.
func (c *userClient) read() string {
	_ = c.conn.SetReadDeadline(time.Now().Add(2 * time.Minute))
	r, err := respclient.Read(c.in)
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		return "no reply"
	} else if errors.Is(err, respclient.ErrMalformed) {
		return err.Error()
	} else if err != nil {
		return closed
	}
	return r.Text()
}

// expect checks that the reply to a command begins with want.
func (c *userClient) expect(command, want string) {
	c.t.Helper()
	if got := c.do(command); !strings.HasPrefix(got, want) {
		c.t.Fatalf("%s: got %q, want %q", command, got, want)
	}
}

func (c *userClient) expectNext(want string) {
	c.t.Helper()
	if got := c.read(); !strings.HasPrefix(got, want) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

// expectClosed checks that the connection ends with no output but errors.
func (c *userClient) expectClosed() {
	c.t.Helper()
	for got := c.read(); got != closed; got = c.read() {
		if got[0] != '-' {
			c.t.Fatalf("got %q from a connection that must be closed", got)
		}
	}
}

func (m *testNode) changeUser(c admin.UserChange) (admin.ChangeUsersResult, error) {
	return admin.ChangeUsers.Run(m.t.Context(), m.api(), admin.ChangeUsersRequest{Changes: []admin.UserChange{c}}, nil)
}

// journal returns the node's events as text.
func (m *testNode) journal() string {
	all, _ := m.events.Since(0, 0)
	return fmt.Sprint(all)
}
