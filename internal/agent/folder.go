package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/base/userfolder"
	"repld/internal/redis/server"
)

const (
	// formerCheckInterval is how often the agent tests whether a former password is still valid.
	formerCheckInterval = 4 * time.Second
	// formerCheckTimeout covers a silent name server. The folder is not read during a test.
	formerCheckTimeout = 12 * time.Second
)

// folderWatch applies the changes of the user's folder. One goroutine at a time uses it.
type folderWatch struct {
	o       Options
	server  *server.Server
	cluster *cluster

	current userfolder.Folder
	// former has the earlier logins that the cluster may still accept. An application usually gets
	// a new password only when it restarts, and would otherwise be locked out until then.
	former  []server.AgentLogin
	checked time.Time  // when those were last tested
	shown   []net.Conn // see [folderWatch.checkFormerLogins]
	problem string     // of the last read
}

func loginOf(f userfolder.Folder) server.AgentLogin {
	return server.AgentLogin{User: f.User, Password: server.Secret(f.Password)}
}

// run reloads the folder until ctx ends.
func (w *folderWatch) run(ctx context.Context, now <-chan struct{}) {
	defer func() { closeAll(w.shown) }()
	for sleep.AtMost(ctx, reloadInterval, now); ctx.Err() == nil; sleep.AtMost(ctx, reloadInterval, now) {
		switch err := w.load(); {
		case err == nil:
			w.problem = ""
		case err.Error() != w.problem:
			w.problem = err.Error()
			w.o.Logger.Warn("the folder is invalid, so its last valid contents stay in use", "error", err)
		}
		if time.Since(w.checked) >= formerCheckInterval {
			w.checkFormerLogins(ctx)
		}
	}
}

// load reads the folder, and applies it if it has changed.
func (w *folderWatch) load() error {
	f, err := w.o.Read()
	if err != nil {
		return err
	}
	if err := w.check(f); err != nil {
		return fmt.Errorf("%s: %w", userfolder.SettingsFile, err)
	}
	before := w.current
	if loginOf(f) == loginOf(before) && slices.Equal(f.Nodes, before.Nodes) && sameTLS(f.TLS, before.TLS) {
		return nil
	}
	w.current, w.checked = f, time.Time{}
	if before.Nodes != nil {
		w.o.Logger.Info("folder reloaded", "user", f.User, "nodes", f.Nodes)
		w.former = append(w.former, loginOf(before))
		// Every client gets the rights of the folder's user, so another user's password must end.
		w.former = slices.DeleteFunc(w.former, func(l server.AgentLogin) bool {
			return l == loginOf(f) || l.User != f.User || w.o.TCP == nil
		})
	}
	w.cluster.setFolder(f)
	return w.applyLogins()
}

func (w *folderWatch) check(f userfolder.Folder) error {
	if len(f.Nodes) == 0 {
		return errors.New("REDIS_NODES lists no node: copy the user's folder again")
	}
	for _, addr := range f.Nodes {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("REDIS_NODES: %w", err)
		}
	}
	if f.Password == "" && w.o.TCP != nil {
		return errors.New("REDIS_PASSWORD is empty, so anybody on this machine could use --listen: set it, or use --socket")
	}
	return nil
}

func sameTLS(a, b *tls.Config) bool {
	if a == nil || b == nil {
		return a == b
	}
	sameChain := func(x, y tls.Certificate) bool { return slices.EqualFunc(x.Certificate, y.Certificate, bytes.Equal) }
	return a.RootCAs.Equal(b.RootCAs) && slices.EqualFunc(a.Certificates, b.Certificates, sameChain)
}

func (w *folderWatch) applyLogins() error {
	return w.server.SetAgentLogins(append(slices.Clone(w.former), loginOf(w.current)))
}

// checkFormerLogins forgets the former logins that the active refuses, which closes their clients.
// For each that a client still uses, it keeps a connection. replctl user rotate --finish then sees
// that the password is in use.
func (w *folderWatch) checkFormerLogins(ctx context.Context) {
	w.checked = time.Now()
	defer closeAll(w.shown)
	w.shown = nil
	before := len(w.former)
	w.former = slices.DeleteFunc(w.former, func(l server.AgentLogin) bool {
		socket, wrong := w.cluster.logInAtActive(ctx, l)
		if socket != nil && w.server.HasAgentLogin(l) {
			w.shown = append(w.shown, socket)
		} else if socket != nil {
			_ = socket.Close() // no reply is outstanding
		}
		return wrong
	})
	if len(w.former) == before {
		return
	}
	w.o.Logger.Info("a former password is no longer accepted")
	if err := w.applyLogins(); err != nil {
		w.o.Logger.Error("passwords not updated", "error", err)
	}
}

func closeAll(list []net.Conn) {
	for _, c := range list {
		_ = c.Close() // no reply is outstanding
	}
}
