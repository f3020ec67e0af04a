package healthcheck

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"repld/internal/base/secret"
	"repld/internal/operate/settings"
)

// Probe checks the application on this host. An active with an unhealthy application switches over
// to a node with a healthy one. A standby with an unhealthy application ranks last among
// candidates.
type Probe struct {
	o       settings.Probe
	logger  *slog.Logger
	failure atomic.Pointer[string] // why the application is unhealthy; otherwise nil or ""
}

func New(o settings.Probe, logger *slog.Logger) *Probe {
	return &Probe{o: o, logger: logger}
}

// Failure returns why the application is unhealthy, or "" if it is healthy or not checked.
func (p *Probe) Failure() string {
	if why := p.failure.Load(); why != nil {
		return *why
	}
	return ""
}

// Run checks the application periodically until ctx is done.
func (p *Probe) Run(ctx context.Context) error {
	if p.o.RESP == "" && p.o.HTTP == "" && len(p.o.Command) == 0 {
		return nil
	}
	t := time.NewTicker(p.o.Interval)
	defer t.Stop()
	failures := 0
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		err := p.check(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if p.Failure() != "" {
				p.logger.Info("application health check recovered")
			}
			failures = 0
			p.failure.Store(nil)
		default:
			if failures++; failures >= p.o.Failures {
				if p.Failure() == "" {
					p.logger.Warn("application health check failed", "failures", failures, "error", err)
				}
				why := err.Error()
				p.failure.Store(&why)
			}
		}
	}
}

// check runs one health check.
func (p *Probe) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.o.Timeout)
	defer cancel()
	switch {
	case len(p.o.Command) > 0:
		c := exec.CommandContext(ctx, p.o.Command[0], p.o.Command[1:]...)
		c.Env = secret.ChildEnv(os.Environ())
		c.WaitDelay = p.o.Timeout
		if err := c.Run(); err != nil {
			return fmt.Errorf("%s: %w", p.o.Command[0], errors.Join(err, ctx.Err()))
		}
		return nil
	case p.o.HTTP != "":
		return checkHTTP(ctx, p.o.HTTP)
	}
	return checkRESP(ctx, p.o.Addr, p.o.RESP)
}

func checkHTTP(ctx context.Context, url string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	t := &http.Transport{DisableKeepAlives: true}
	resp, err := t.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return nil
}

// checkRESP sends one inline command and expects a reply that is not an error.
func checkRESP(ctx context.Context, addr, command string) error {
	network := "tcp"
	if strings.HasPrefix(addr, "/") {
		network = "unix"
	}
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if d, ok := ctx.Deadline(); ok {
		_ = c.SetDeadline(d)
	}
	if _, err := io.WriteString(c, command+"\r\n"); err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(c, 4<<10)).ReadString('\n')
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	if strings.HasPrefix(line, "-") {
		return fmt.Errorf("%s: %s", addr, strings.TrimSpace(line[1:]))
	}
	return nil
}
