package daemon

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/operate/config"
	"repld/internal/redis/backend"
	"repld/internal/redis/server"
)

// loadingDrain is how long the clients of [Process.AnswerLoading] have to take their last replies.
const loadingDrain = time.Second

// AnswerLoading makes the clients of c get LOADING, as those of Redis do while it reads its files.
// That lasts until [Process.Run] listens itself, or until [Process.EndLoading].
func (p *Process) AnswerLoading(c *config.Config) (err error) {
	d := &daemon{process: p, config: c, logger: p.o.Logger}
	d.loadingLimiter = connlimit.NewLogLimiter(d.logger, nil)
	defer func() {
		if err != nil {
			d.loadingLimiter.Close()
		}
	}()
	s, err := d.newLoadingServer()
	if err != nil {
		return err
	}
	// A socket in the data directory would create it, and so prevent the import.
	inData, _ := filepath.Rel(c.Data, c.Client.Socket)
	listeners, err := d.clientListeners(loadingServer{s}, !filepath.IsLocal(inData))
	if err != nil {
		return errors.Join(err, s.Close())
	}
	var serving sync.WaitGroup
	for _, l := range listeners {
		serving.Go(func() { _ = l.serve(l.Listener) }) // the node reports a lasting error
	}
	p.endLoading = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), loadingDrain)
		defer cancel()
		_ = s.Shutdown(ctx) // no client has written anything
		serving.Wait()
		d.loadingLimiter.Close()
	})
	return nil
}

// EndLoading closes the sockets and connections of [Process.AnswerLoading], if there are any.
func (p *Process) EndLoading() {
	if p.endLoading != nil {
		p.endLoading()
	}
}

func (d *daemon) newLoadingServer() (_ *server.Server, err error) {
	c, p := d.config, d.process
	if err := d.openListenerCertificates(); err != nil {
		return nil, err
	}
	o := clientOptions(c)
	if o.ACL, err = loadACL(c); err != nil {
		return nil, err
	}
	o.Logger, o.LogLimiter = d.logger, d.loadingLimiter
	o.Files, o.Memory = p.files, p.memory
	o.TLS = d.clientTLS != nil
	if c.Client.Shutdown {
		o.OnShutdown = p.o.Stop
	}
	return server.NewLoading(o, backend.Status{
		Cluster: c.Cluster, Group: c.Group, Node: c.Node, Version: p.o.Version,
	})
}

// loadingServer implements [clientServer].
type loadingServer struct{ *server.Server }

func (s loadingServer) ServeClients(l net.Listener, auth bool) error { return s.Serve(l, auth) }
