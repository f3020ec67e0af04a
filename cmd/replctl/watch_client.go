package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"repld/internal/base/platform"
	"repld/internal/base/textfile"
	"repld/internal/base/unixsocket"
	"repld/internal/operate/admin"
	"repld/internal/redis/psyncclient"
)

const (
	feedDialTimeout  = 5 * time.Second
	maxPasswordBytes = 64 << 10
)

// feedClient reads the change feed of one node. It connects and logs in when it has no connection.
type feedClient struct {
	scheme         string // redis, rediss or unix
	addr           string // HOST:PORT, or the path of a socket
	user, password string
	passwordFile   fs.FileInfo // set if the password is from the node's client.password_file
	conn           *psyncclient.Conn
}

// feedClient returns a client for the node at address, or for the local node if that is empty.
func (a *app) feedClient(ctx context.Context, address string) (*feedClient, error) {
	if address != "" {
		c, err := parseFeedURL(address)
		if err != nil {
			return nil, usageError("--url: %v", err)
		}
		c.password = cmp.Or(c.password, os.Getenv("REDISCLI_AUTH"))
		return c, nil
	}
	if !a.hasNode() {
		return nil, usageError("no node specified: use --config FILE, --socket PATH or --url URL")
	}
	l, err := a.groupLocations(ctx)
	if err != nil {
		return nil, err
	}
	if l.ClientSocket == "" {
		return nil, usageError("the node has no client.socket: use --url URL")
	}
	c := &feedClient{scheme: "unix", addr: l.ClientSocket, password: os.Getenv("REDISCLI_AUTH")}
	if c.password == "" && l.PasswordFile != "" {
		if err := c.readPassword(l.PasswordFile); err != nil {
			return nil, fmt.Errorf("%w; set REDISCLI_AUTH to the password", err)
		}
	}
	return c, nil
}

// databasePath matches the path of an application's URL. It has no effect: --db selects the feed.
var databasePath = regexp.MustCompile(`^/?\d*/?$`)

// parseFeedURL parses the value of --url. Its errors do not quote it, as it may have a password.
func parseFeedURL(text string) (*feedClient, error) {
	invalid := errors.New("want redis://[USER@]HOST[:PORT], rediss:// for TLS, or unix:///PATH")
	u, err := url.Parse(text)
	if err != nil || u.Opaque != "" {
		return nil, invalid
	}
	c := &feedClient{scheme: u.Scheme, user: u.User.Username()}
	c.password, _ = u.User.Password()
	switch {
	case u.RawQuery != "":
		return nil, errors.New(`options after "?" are not supported: use --db for the database, ` +
			"and SSL_CERT_FILE for the file of a certificate authority")
	case u.Scheme == "unix" && u.Path != "":
		c.addr = u.Path
	case (u.Scheme == "redis" || u.Scheme == "rediss") && databasePath.MatchString(u.Path):
		c.addr = net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), "6379"))
	default:
		return nil, invalid
	}
	return c, nil
}

func (c *feedClient) readPassword(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if c.passwordFile, err = f.Stat(); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f, maxPasswordBytes))
	c.password = strings.TrimRight(string(textfile.ToUTF8(text)), "\r\n")
	return err
}

// checkPasswordOwner fails unless the process at the other end could read the password file itself.
// The node's user controls that path, and replctl may run as root.
func (c *feedClient) checkPasswordOwner(raw net.Conn) error {
	if c.passwordFile == nil {
		return nil
	}
	file, hasOwner := platform.FileOf(c.passwordFile)
	node, err := platform.PeerCredentials(raw)
	if err != nil || !hasOwner || (node.UID != 0 && node.UID != file.UID) {
		return errors.New("client.password_file does not belong to the node's user: set REDISCLI_AUTH")
	}
	return nil
}

func (c *feedClient) dial(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: feedDialTimeout}
	switch c.scheme {
	case "redis":
		return dialer.DialContext(ctx, "tcp", c.addr)
	case "rediss":
		return (&tls.Dialer{NetDialer: dialer}).DialContext(ctx, "tcp", c.addr)
	}
	raw, err := unixsocket.Dial(ctx, c.addr, feedDialTimeout)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", admin.ErrUnreachable, err)
	}
	return raw, nil
}

// connect connects and logs in, unless there is a connection. That is closed when ctx ends.
func (c *feedClient) connect(ctx context.Context) error {
	if c.conn != nil {
		return nil
	}
	raw, err := c.dial(ctx)
	if err != nil {
		return err
	}
	c.conn = psyncclient.NewConn(ctx, raw)
	err = c.checkPasswordOwner(raw)
	if err == nil && c.password != "" {
		// With a user's name, a node that needs no password accepts any.
		_, err = c.conn.Do("AUTH", cmp.Or(c.user, "default"), c.password)
	}
	if err != nil {
		c.disconnect()
	}
	return err
}

func (c *feedClient) disconnect() {
	if c.conn != nil {
		_ = c.conn.Close() // no request is pending
		c.conn = nil
	}
}

// position returns the id of the feed's end.
func (c *feedClient) position(ctx context.Context) (string, error) {
	if err := c.connect(ctx); err != nil {
		return "", err
	}
	return c.conn.Do("REPLD.POSITION")
}

// read returns the entries of stream after id, or nil if there is none within [watchBlock].
func (c *feedClient) read(ctx context.Context, stream, id string) ([]any, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	block := strconv.FormatInt(watchBlock.Milliseconds(), 10)
	streams, err := c.conn.DoArray("XREAD", "BLOCK", block, "STREAMS", stream, id)
	if len(streams) == 0 {
		return nil, err
	}
	return streams[0].([]any)[1].([]any), nil
}
