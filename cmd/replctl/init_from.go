package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"repld/internal/operate/setup"
)

// initReplacement writes c as the replacement of the cluster whose folders are in dir, and prints
// the remaining steps.
func initReplacement(w io.Writer, c *setup.Cluster, dir string, flags *pflag.FlagSet) error {
	old, err := setup.ReadOldCluster(dir)
	if err != nil {
		return usageError("set --from to the folder that replctl init wrote for the old cluster: %v", err)
	}
	inherit := func(flag string, value *int, inherited int) {
		if !flags.Changed(flag) {
			*value = inherited
		}
	}
	defaults := old.Defaults(c.Instance)
	inherit("shards", &c.Shards, defaults.Shards)
	inherit("port", &c.Port, defaults.Port)
	inherit("client-port", &c.ClientPort, defaults.ClientPort)
	inherit("sentinel-port", &c.SentinelPort, defaults.SentinelPort)
	c.From = old
	if err := c.WriteFiles(); err != nil {
		return err
	}
	return printReshardSteps(w, c)
}

// printReshardSteps prints the steps from the folders of a new cluster to the start of its reshard.
func printReshardSteps(w io.Writer, c *setup.Cluster) error {
	paths, old := c.Paths(), c.From.Name()
	fmt.Fprintf(w, "%s has a folder for each node, with the users and authorities of %s. Next, for each of them:\n\n", c.Dir, old)
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "  %s\n", copyFolderCommand(c, n))
	}
	units := paths.Unit
	if c.Address != "" {
		units += " repld-address"
	}
	_, err := fmt.Fprintf(w, `
  chown -R repld: %[1]s && systemctl enable --now %[2]s   # on that node

Then, on a data node:

  export REPLD_CONFIG=%[1]s/%[3]s
  replctl wait --nodes && replctl doctor
  replctl reshard start --from %[4]s --plan

If settings, password or users were changed on the nodes of %[5]s since init, change them here too.
`, paths.Config, units, setup.ConfigFile, strings.Join(c.From.ClientAddrs(), ","), old)
	printArchiveKey(w, c)
	if c.From.HasArchive() && c.Archive == "" {
		fmt.Fprintf(w, "WARNING: %s has an archive, but %s takes no backups. Set archive.url, or repeat with --archive.\n",
			old, c.Name)
	}
	if flags := c.OmittedFlags(); len(flags) > 0 {
		fmt.Fprintf(w, "WARNING: %s lacks these options of %s: %s. Clients that rely on them need the new nodes' addresses.\n",
			c.Name, old, strings.Join(flags, ", "))
	}
	return err
}
