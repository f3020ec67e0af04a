//go:build linux && !portable

// Command repld-address assigns the cluster's virtual IP address to this host while the local node
// is the active. See docs/operating/clients.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"os/user"
	"strconv"
	"syscall"

	"repld/internal/base/platform"
	"repld/internal/base/unixsocket"
	"repld/internal/operate/vip"
)

var version = "dev"

const usage = `repld-address assigns a virtual IP address to this host while its repld node is the active.

  repld-address --address 192.0.2.50/24

In the node's configuration, set client: {address_from: /run/repld-address/socket}

`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stderr)
	stop()
	os.Exit(code)
}

// run returns the exit code: 0 after a signal, 1 after a failure, and 2 for invalid arguments.
func run(ctx context.Context, args []string, out io.Writer) int {
	f := flag.NewFlagSet("repld-address", flag.ContinueOnError)
	f.SetOutput(out)
	f.Usage = func() { fmt.Fprint(out, usage); f.PrintDefaults() }
	cidr := f.String("address", "", "address and prefix length, like 192.0.2.50/24 or 2001:db8::50/64")
	link := f.String("interface", "", "network interface for the address (default: the one in the same network)")
	socket := f.String("socket", "/run/repld-address/socket", "unix socket that the node connects to")
	owner := f.String("user", "repld", "user that runs the node; connections from other users are rejected")
	showVersion := f.Bool("version", false, "print the version and exit")
	switch err := f.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	}
	if *showVersion {
		fmt.Fprintln(out, version)
		return 0
	}
	logger := slog.New(slog.NewTextHandler(out, nil))
	uid, err := userID(*owner)
	if err != nil {
		logger.Error("invalid --user", "error", err)
		return 2
	}
	held, err := newVirtualIP(*cidr, *link, logger)
	if err != nil {
		logger.Error("invalid --address or --interface", "error", err)
		return 2
	}
	l, err := unixsocket.Listen(*socket, 0o666) // access is checked by uid
	if err != nil {
		logger.Error("cannot listen on the socket", "error", err)
		return 1
	}
	allowed := func(c net.Conn) error {
		cred, err := platform.PeerCredentials(c)
		if err == nil && cred.UID != int(uid) {
			err = fmt.Errorf("process %d of user %d is not the node", cred.PID, cred.UID)
		}
		return err
	}
	logger.Info("waiting for the node", "address", *cidr, "interface", held.link, "socket", *socket)
	if err := vip.Serve(ctx, l, held, allowed, logger); err != nil {
		logger.Error("stopped after an error", "error", err)
		return 1
	}
	return 0
}

func userID(name string) (uint32, error) {
	if n, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(n), nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(u.Uid, 10, 32)
	return uint32(n), err
}
