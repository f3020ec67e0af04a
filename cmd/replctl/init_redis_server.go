package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/operate/setup"
	"repld/internal/redis/redisconf"
)

// addRedisServerFlag must follow the other flags of init, most of which it excludes.
func addRedisServerFlag(cmd *cobra.Command, c *setup.Cluster) {
	const name = "redis-server"
	cmd.Flags().BoolVar(&c.RedisServer, name, false,
		"add nodes to one that runs as repld redis-server, and keep its data, port and password")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{name, "dir", "port", allowOneCopyFlag}, f.Name) {
			cmd.MarkFlagsMutuallyExclusive(name, f.Name)
		}
	})
}

// printRedisServerSteps prints the steps from a node that runs as redis-server to a cluster.
func printRedisServerSteps(w io.Writer, c *setup.Cluster) error {
	first := c.Nodes[0].Name
	var witness string
	if i := slices.IndexFunc(c.Nodes, func(n setup.Node) bool { return n.Witness }); i >= 0 {
		witness = "  " + redisServerStart(c, c.Nodes[i]) + "                        # the witness\n"
	}
	_, err := fmt.Fprintf(w, `%[1]s has a folder for each node. Copy each to %[2]s on its machine, and give it to the user
that runs the node (999 in the image). Open TCP port %[3]d between the nodes. Then start:

  REPLD_CONFIG=%[2]s/%[4]s repld redis-server ...   # each standby, in an empty directory
%[7]s
Give a standby the arguments and the password of %[5]s. Last, restart %[5]s with that variable too, and
run replctl wait --nodes there. Clients wait until a standby has its copy. With much data, first run
replctl promote %[5]s --sync 0, so that %[5]s serves alone meanwhile.

Each node has a status page at http://127.0.0.1:%[6]d/.
`, c.Dir, c.Paths().Config, c.Port, setup.ConfigFile, first, c.AdminPort(), witness)
	printWhatToKeep(w, c)
	if c.Name != redisconf.ClusterName || first != redisconf.NodeName {
		fmt.Fprintf(w, "WARNING: the existing node cannot be renamed. By default it is node %s of "+
			"cluster %s; replctl status shows its names.\n",
			redisconf.NodeName, redisconf.ClusterName)
	}
	return err
}

// redisServerStart returns the command that starts a node which joins such a cluster.
func redisServerStart(c *setup.Cluster, n setup.Node) string {
	file := c.Paths().Config + "/" + setup.ConfigFile
	if n.Witness {
		return "repld --config " + file
	}
	return "REPLD_CONFIG=" + file + " repld redis-server ..."
}
