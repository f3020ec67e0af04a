package kube

import (
	"context"
	"log/slog"
	"net/http"
	"time"
)

const (
	pollInterval  = 250 * time.Millisecond
	pollTimeout   = 2 * time.Second
	retryInterval = time.Second
)

// WatchRole keeps the label current until ctx ends: "active" while activeURL returns 200, and
// "standby" otherwise, including while the node is down.
func (p Pod) WatchRole(ctx context.Context, activeURL string, log *slog.Logger) {
	syncLabel(ctx, func() string { return pollRole(ctx, activeURL) }, p.SetRoleLabel, log)
}

func syncLabel(ctx context.Context, poll func() string, set func(context.Context, string) error, log *slog.Logger) {
	label := "" // unknown
	for {
		wait := pollInterval
		if role := poll(); role != label && ctx.Err() == nil {
			if err := set(ctx, role); err != nil {
				log.Warn("cannot label the pod", "role", role, "err", err)
				label, wait = "", retryInterval // the request may have taken effect
			} else {
				log.Info("pod labeled", "role", role)
				label = role
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

func pollRole(ctx context.Context, activeURL string) string {
	if returnsOK(ctx, activeURL) {
		return "active"
	}
	return "standby"
}

func returnsOK(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
