package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"

	"repld/internal/base/connlimit"
	"repld/internal/operate/config"
)

// listenAt listens at addr or, if bind has entries, at its port on each of them.
func listenAt(addr string, bind []string) (all []net.Listener, err error) {
	if len(bind) == 0 {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return nil, err
		}
		return []net.Listener{l}, nil
	}
	_, port, _ := net.SplitHostPort(addr)
	for _, entry := range bind {
		ip, optional, _ := config.ParseBind(entry) // the configuration has been checked
		network := "tcp6"
		if ip.Is4() {
			network = "tcp4" // with tcp, 0.0.0.0 would include IPv6
		}
		l, err := net.Listen(network, net.JoinHostPort(ip.String(), port))
		switch {
		case err == nil:
			all = append(all, l)
		case !optional || !lacksAddress(err):
			closeListeners(all)
			return nil, err
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("this machine has none of the addresses %v in client.bind", bind)
	}
	return all, nil
}

func lacksAddress(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) ||
		errors.Is(err, syscall.EPROTONOSUPPORT)
}

func closeListeners(all []net.Listener) {
	for _, l := range all {
		_ = l.Close()
	}
}

const protectedModeText = "repld is running in protected mode: it has no password, so it serves " +
	"only the loopback interface. Set one with --requirepass (in repld.yml, " +
	"client.password_file). Only if everyone who can reach this port may read and change all " +
	"data, restart it with --protected-mode no (as an image, repld-redis:unprotected)"

// loopbackListener refuses the clients of other hosts, as Redis does in protected mode.
type loopbackListener struct {
	net.Listener
	log      *connlimit.LogLimiter
	refusals connlimit.Refusals
}

// Accept implements net.Listener.
func (l *loopbackListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if from, ok := c.RemoteAddr().(*net.TCPAddr); ok && from.IP.IsLoopback() {
			return c, nil
		}
		l.log.Log(connlimit.RemoteHost(c), "client refused",
			slog.String("addr", c.RemoteAddr().String()), slog.String("reason", protectedModeText))
		l.refusals.Close(c, "-DENIED "+protectedModeText+"\r\n")
	}
}
