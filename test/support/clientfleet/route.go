package clientfleet

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"repld/test/support/cluster/harness"
)

// Route is a way to reach the active.
type Route struct {
	Name string
	// Addrs are TLS addresses or socket paths. A client takes the next one after each failure.
	Addrs []string
	// Master, if set, means that Addrs are Sentinels, and is the name to ask them for.
	Master string
	// Forwards means that a standby serves too. Otherwise a client checks the server's ROLE.
	Forwards bool
	// Wait makes WAIT 1 follow each write.
	Wait bool
	User harness.User
}

// Dial connects and logs in. attempt selects the address.
func (r Route) Dial(ctx context.Context, attempt int) (c *Conn, err error) {
	addr := r.Addrs[attempt%len(r.Addrs)]
	if r.Master != "" {
		if addr, err = r.askSentinel(ctx, addr); err != nil {
			return nil, err
		}
	}
	if c, err = r.open(ctx, addr); err != nil {
		return nil, err
	}
	if err := r.logIn(c); err != nil {
		c.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

func (r Route) logIn(c *Conn) error {
	auth := []string{"AUTH", r.User.Name, r.User.Password}
	if r.Forwards {
		_, err := c.Do(auth...)
		return err
	}
	role, err := c.pipeline(auth, []string{"ROLE"})
	if err == nil && role[0] != "master" {
		return fmt.Errorf("%w: its role is %s", errRefused, role[0])
	}
	return err
}

func (r Route) askSentinel(ctx context.Context, addr string) (string, error) {
	c, err := r.open(ctx, addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	master, err := c.Do("SENTINEL", "get-master-addr-by-name", r.Master)
	if len(master) != 2 {
		return "", cmp.Or(err, fmt.Errorf("%w: sentinel %s names no master", errRefused, addr))
	}
	return net.JoinHostPort(master[0], master[1]), nil
}

func (r Route) open(ctx context.Context, addr string) (*Conn, error) {
	network := "tcp"
	if filepath.IsAbs(addr) {
		network = "unix"
	}
	socket, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	stream := socket
	if tcp, ok := socket.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // or TIME_WAIT would use up the local ports
		host, _, _ := net.SplitHostPort(addr)
		config := r.User.TLS.Clone()
		config.ServerName = cmp.Or(config.ServerName, host)
		if stream, err = handshake(socket, config); err != nil {
			cancel()
			return nil, err
		}
	}
	return &Conn{stream: stream, replies: bufio.NewReaderSize(stream, 512), close: cancel}, nil
}

// write returns nil if the commands are acknowledged.
func (r Route) write(c *Conn, commands ...[]string) error {
	if r.Wait {
		commands = append(slices.Clip(commands), []string{"WAIT", "1", "5000"})
	}
	last, err := c.pipeline(commands...)
	if err == nil && r.Wait && last[0] == "0" {
		return fmt.Errorf("%w: no replica has acknowledged the write", errRefused)
	}
	return err
}
