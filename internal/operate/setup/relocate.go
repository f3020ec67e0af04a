package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"repld/internal/base/textfile"
)

// FormerNodesFile is in the folders of a cluster that is restored on other machines. Each line has
// the peer address of a former data node, which must not run during the restore.
const FormerNodesFile = "former-nodes"

// Relocates reports whether c is the old cluster itself on other machines, and not the target of a
// reshard.
func (c *Cluster) Relocates() bool {
	return c.From != nil && c.Name == c.From.Name() && c.Instance == ""
}

// checkRelocation refuses what the archive or the old folder would not allow.
func (c *Cluster) checkRelocation() error {
	old := c.From.reach()
	from, fromErr := filepath.Abs(c.From.dir)
	to, toErr := filepath.Abs(c.Dir)
	switch {
	case c.Shards != old.Shards:
		return fmt.Errorf("a restore cannot change the number of shards of %s: omit --shards, "+
			"or give the new cluster another name for a reshard", c.Name)
	case from == to:
		return fmt.Errorf("%s has the folders of the old machines: choose another with --dir", c.Dir)
	}
	return errors.Join(fromErr, toErr)
}

// keepSlots gives the groups the names and slots that their archives have.
func (c *Cluster) keepSlots() {
	old := c.From.reach()
	c.slotSpace = old.slotSpace
	for i, g := range old.groups {
		c.groups[i].Name, c.groups[i].Slots = g.Name, g.Slots
	}
}

// formerNodes returns the content of [FormerNodesFile].
func (c *Cluster) formerNodes() []byte {
	text := []byte("# replctl restore checks that no node runs at these addresses.\n")
	for _, f := range c.From.nodes {
		reused := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Host == f.host() })
		if old := f.settings(); !reused && !f.node().Witness {
			port := cmp.Or(old.Port, old.ClientPort) // a single node has no peer port
			text = fmt.Appendln(text, net.JoinHostPort(f.host(), strconv.Itoa(port)))
		}
	}
	return text
}

// ReadFormerNodes returns the addresses in the [FormerNodesFile] of a node's folder, by host.
func ReadFormerNodes(dir string) (map[string]string, error) {
	path := filepath.Join(dir, FormerNodesFile)
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	addrs := map[string]string{}
	for line := range strings.Lines(string(textfile.ToUTF8(text))) {
		addr := strings.TrimSpace(line)
		if addr == "" || addr[0] == '#' {
			continue
		}
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w; each line has to be HOST:PORT", path, err)
		}
		addrs[host] = addr
	}
	return addrs, nil
}

// Settings returns the settings that the cluster keeps on other machines.
func (o *OldCluster) Settings() *Cluster {
	c := o.reach()
	c.Port = cmp.Or(c.Port, DefaultPort)
	c.SentinelPort = cmp.Or(c.SentinelPort, DefaultSentinelPort)
	if len(c.groups) > 0 {
		c.Copies = len(c.groups[0].Nodes)
	}
	return c
}
