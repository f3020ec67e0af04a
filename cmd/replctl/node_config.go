package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/redis/redisconf"
	"repld/internal/redis/redisdir"
)

// loadConfig loads --config without the passwords, which a user of the admin socket may not be
// allowed to read. A file without data is one of repld redis-server, and gets its default names.
func (a *app) loadConfig() (*config.Config, error) { return a.loadConfigFor("") }

// loadConfigFor is like loadConfig, but gives a file without data that directory, unless it is "".
func (a *app) loadConfigFor(data string) (*config.Config, error) {
	o := config.LoadOptions{File: a.config, WithoutSecrets: true}
	c, err := config.Load(o)
	if c == nil || c.Data != "" || a.config == "" {
		return c, err
	}
	o.Translated = []config.Translated{
		{Key: "cluster", Text: redisconf.ClusterName}, {Key: "node", Text: redisconf.NodeName},
	}
	if data != "" {
		o.Translated = append(o.Translated, config.Translated{Key: "data", Text: data})
	}
	return config.Load(o)
}

// isOfRedisServer reports whether --config leaves the data directory to the directive dir.
func (a *app) isOfRedisServer() bool {
	c, _ := a.loadConfig()
	return a.config != "" && c != nil && c.Data == ""
}

// nodeConfig returns all settings of the local node. In place of Redis, they come from the running
// node. If none answers, they come from --config, and its data is in dir, or else that of the node
// in the working directory. Without either, the result has no Data.
func (a *app) nodeConfig(ctx context.Context, dir string) (*config.Config, error) {
	if a.config != "" && !a.isOfRedisServer() {
		return a.loadConfig()
	}
	running, unanswered := a.runningSettings(ctx)
	switch {
	case unanswered == nil:
		return a.loadRunningConfig(running)
	case a.config == "":
		return nil, usageError("the command needs the node's configuration: install the folder "+
			"that replctl init wrote, or use --config FILE.\n%s", withoutRedisSettings)
	case dir == "":
		dir = a.dataOfSilentNode()
	case !mayBeDataOfRedisServer(dir):
		return nil, usageError("%s does not name the data directory, and repld redis-server keeps "+
			"its data below the directory of Redis: give %s", a.config, filepath.Join(dir, "repld"))
	}
	c, err := a.loadConfigFor(dir)
	if c != nil && lacksOnlyData(c, err) {
		return c, nil
	}
	return c, err
}

// dataOfSilentNode returns the data directory of a node that has not told its settings, or "".
func (a *app) dataOfSilentNode() string {
	if a.socket != "" {
		if data := filepath.Dir(a.socket); exists(data+".instance") || a.socket == redisServerSocket {
			return data
		}
	} else if nodes, ok := a.findRedisNode(a.config); ok && nodes[0].near {
		return nodes[0].data()
	}
	return ""
}

// mayBeDataOfRedisServer is false for the directory of Redis itself, even if that is empty.
func mayBeDataOfRedisServer(dir string) bool {
	path, _ := filepath.Abs(dir) // after an error, it matches nothing
	name := filepath.Base(path)
	isDataName := name == "repld" || strings.HasPrefix(name, "repld-")
	return isDataName && !hasAny(dir, redisServerTraces...) && !hasAny(dir, redisdir.DefaultDumpName)
}

// withoutRedisSettings is the advice if a node in place of Redis has not told its settings.
const withoutRedisSettings = "For repld redis-server, use --socket DIR/" + redisServerSocket +
	". If that node is stopped or older, give --config the output of its --print-config"

func (a *app) runningSettings(ctx context.Context) (admin.Settings, error) {
	c, err := a.client()
	if err != nil {
		return admin.Settings{}, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.timeout, locationsTimeout))
	defer cancel()
	return c.Settings(ctx)
}

// loadRunningConfig returns the settings of a running node, whose environment may override its
// file. It refuses a --config that names another node.
func (a *app) loadRunningConfig(running admin.Settings) (*config.Config, error) {
	if a.config != "" && !isSameFile(a.config, running.File) {
		own, err := config.Load(config.LoadOptions{File: a.config, WithoutSecrets: true})
		if own == nil {
			return nil, err
		}
		cluster := cmp.Or(own.Cluster, running.Cluster)
		node := cmp.Or(own.Node, running.Node)
		if cluster != running.Cluster || node != running.Node {
			return nil, fmt.Errorf("%s is the file of node %s of %s, but the socket is that of "+
				"node %s of %s: correct --config or --socket", a.config, node, cluster, running.Node,
				running.Cluster)
		}
	}
	c, err := config.Load(config.LoadOptions{
		Text: []byte(running.YAML), Env: map[string]string{}, WithoutSecrets: true,
	})
	if file := cmp.Or(a.config, running.File); err == nil && file != "" {
		c.FileDir, err = filepath.Abs(filepath.Dir(file))
	}
	return c, err
}
