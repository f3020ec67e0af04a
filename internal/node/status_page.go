package node

import (
	"context"
	"net/http"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/web"
)

// pageSource supplies the status page with data from a data node or a witness.
type pageSource struct{ admin.Handler }

func statusPage(h admin.Handler, hosts []string) http.Handler {
	return web.Handler(web.Options{Source: pageSource{h}, Hosts: hosts})
}

// Status implements web.Source.
func (s pageSource) Status(ctx context.Context) admin.ClusterStatus {
	c, err := s.Handler.Status(ctx, false)
	if err != nil {
		return admin.ClusterStatus{}
	}
	return c
}

// History implements web.Source.
func (s pageSource) History(ctx context.Context) ([]admin.Epoch, error) {
	if j, ok := s.Handler.(admin.Journal); ok {
		return j.History(ctx, false)
	}
	return nil, nil
}

// Events implements web.Source.
func (s pageSource) Events(limit int) []events.Event {
	j, ok := s.Handler.(admin.Journal)
	if !ok {
		return nil
	}
	all, _ := j.Events(0, limit)
	return all
}
