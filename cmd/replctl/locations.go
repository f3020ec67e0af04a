package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// locationsTimeout bounds the request for a node's locations, unless --timeout is set.
const locationsTimeout = 10 * time.Second

// hasNode reports whether the global flags name a node.
func (a *app) hasNode() bool { return a.config != "" || a.socket != "" }

// locations returns the paths of each group from a valid --config, or else from the running node.
func (a *app) locations(ctx context.Context) ([]admin.Locations, error) {
	if a.config != "" {
		c, err := a.nodeConfig(ctx, "")
		// Without Data, the node may be too old to tell its settings. An archive needs no node.
		if err == nil && (c.Data != "" || !a.nodeRuns()) {
			return c.Locations(), nil
		}
		if a.socket != "" && !isLiveSocket(a.socket) {
			return nil, err
		}
	}
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.timeout, locationsTimeout))
	defer cancel()
	all, err := c.Locations(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w; if the node is stopped or older, use --config FILE", err)
	}
	archive.AdoptCredentials(installedConfigOf(all))
	return all, nil
}

func (a *app) nodeRuns() bool {
	socket, err := a.adminSocket()
	return err == nil && isLiveSocket(socket)
}

// installedConfigOf returns [defaultConfig] if that describes the node with these locations, and
// otherwise "".
func installedConfigOf(running []admin.Locations) string {
	c, err := config.Load(config.LoadOptions{File: defaultConfig, WithoutSecrets: true})
	if err != nil || !slices.Equal(c.Locations(), running) {
		return ""
	}
	return defaultConfig
}

// findConfig looks for the configuration of a node that is named only by its socket, as in the
// container image.
func (a *app) findConfig(ctx context.Context) {
	if a.config == "" && a.socket != "" {
		running, _ := a.locations(ctx) // no configuration matches a node that does not answer
		a.config = installedConfigOf(running)
	}
}

// groupLocations returns the paths of the selected group.
func (a *app) groupLocations(ctx context.Context) (admin.Locations, error) {
	all, err := a.locations(ctx)
	if err != nil {
		return admin.Locations{}, err
	}
	if len(all) > 0 && all[0].Data == "" {
		return admin.Locations{}, a.unknownDataError()
	}
	return selectGroup(all, a.group)
}

func (a *app) unknownDataError() error {
	return usageError("%s does not name the data directory, and no node has told it.\n%s",
		a.config, withoutRedisSettings)
}

// selectGroup returns the entry of a group. "" selects the only group or the default group.
func selectGroup(all []admin.Locations, group string) (admin.Locations, error) {
	needed := new(groupNeededError)
	for _, l := range all {
		if l.Group == cmp.Or(group, config.DefaultGroup) || group == "" && len(all) == 1 {
			return l, nil
		}
		needed.groups = append(needed.groups, l.Group)
		if _, err := os.Stat(filepath.Join(l.Data, datadir.Groups, l.Group, datadir.Log)); errors.Is(err, fs.ErrNotExist) {
			needed.elsewhere = append(needed.elsewhere, l.Group)
		}
	}
	if group != "" {
		return admin.Locations{}, usageError("specify one of the configured groups: %s (use --group NAME)", strings.Join(needed.groups, ", "))
	}
	return admin.Locations{}, needed
}

func hasOnlyDefaultGroup(all []admin.Locations) bool {
	return len(all) == 1 && all[0].Group == config.DefaultGroup
}

// dataDir returns the one argument, or else the node's data directory.
func (a *app) dataDir(ctx context.Context, args []string) (string, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	if !a.hasNode() {
		return "", usageError("no data directory specified: give DIR, --config FILE or --socket PATH")
	}
	l, err := a.groupLocations(ctx)
	return l.Data, err
}
