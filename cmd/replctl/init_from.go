package main

import (
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"repld/internal/operate/setup"
)

// initReplacement writes c as the replacement of the cluster whose folders are in dir, and prints
// the remaining steps.
func initReplacement(w io.Writer, c *setup.Cluster, dir string, flags *pflag.FlagSet) error {
	if flags.Changed("user") || flags.Changed("no-client-certs") {
		return usageError("--from keeps the users: omit --user and --no-client-certs")
	}
	old, err := setup.ReadOldCluster(dir)
	if err != nil {
		return usageError("set --from to the folder that replctl init wrote for the old cluster: %v", err)
	}
	if c.From = old; c.Relocates() {
		return initRelocation(w, c, flags)
	}
	defaults := old.Defaults(c.Instance)
	inherit(flags, "shards", &c.Shards, defaults.Shards)
	inherit(flags, "port", &c.Port, defaults.Port)
	inherit(flags, "client-port", &c.ClientPort, defaults.ClientPort)
	inherit(flags, "sentinel-port", &c.SentinelPort, defaults.SentinelPort)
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
	printWhatToKeep(w, c)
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

// inherit sets the value of a flag that was not given.
func inherit[T any](flags *pflag.FlagSet, name string, value *T, inherited T) {
	if !flags.Changed(name) {
		*value = inherited
	}
}

// initRelocation writes the folders with which the old cluster is restored on other machines.
func initRelocation(w io.Writer, c *setup.Cluster, flags *pflag.FlagSet) error {
	old := c.From.Settings()
	inherit(flags, "shards", &c.Shards, old.Shards)
	inherit(flags, "copies", &c.Copies, old.Copies)
	inherit(flags, "port", &c.Port, old.Port)
	inherit(flags, "client-port", &c.ClientPort, old.ClientPort)
	inherit(flags, "forward-port", &c.ForwardPort, old.ForwardPort)
	inherit(flags, "sentinel-port", &c.SentinelPort, old.SentinelPort)
	inherit(flags, "also", &c.ExtraNames, old.ExtraNames)
	if c.Rehearsal {
		return initRehearsal(w, c, old)
	}
	inherit(flags, "address", &c.Address, old.Address)
	inherit(flags, "archive", &c.Archive, old.Archive)
	if old.Archive != "" {
		c.BackupEvery, c.Retain = old.BackupEvery, old.Retain
	}
	if err := c.WriteFiles(); err != nil {
		return err
	}
	printRestoreSteps(w, c, "")
	printWhatToKeep(w, c)
	printArchiveKey(w, c)
	_, err := fmt.Fprintln(w, "These nodes replace the real cluster. To practice, use --rehearsal.")
	return err
}

// initRehearsal writes the folders with which the archive of old is restored while old serves.
func initRehearsal(w io.Writer, c, old *setup.Cluster) error {
	if err := c.WriteFiles(); err != nil {
		return err
	}
	flags := " --force --from '" + old.Archive + "'"
	if key := old.ArchiveKey; path.IsAbs(key) {
		flags += " --key-file " + key
	} else if key != "" {
		flags += " --key-file " + path.Join(c.Paths().Config, key)
	}
	printRestoreSteps(w, c, flags)
	printCredentialsAdvice(w, old.Archive)
	if old.ArchiveKey != setup.ArchiveKeyFile {
		printArchiveKey(w, old)
	}
	_, err := fmt.Fprintln(w, "WARNING: the rehearsal accepts the real passwords. "+
		"For a copy with its own, see replctl restore --as.\n"+
		"The rehearsal only reads the archive. "+
		"Do not add archive.url, token settings or hooks of the real cluster.")
	return err
}

// printRestoreSteps prints the steps from the folders to a restore with further flags.
func printRestoreSteps(w io.Writer, c *setup.Cluster, flags string) {
	fmt.Fprintf(w, "%s has the folders that restore %s on other machines. For each node:\n\n",
		c.Dir, c.Name)
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "  %s\n", copyFolderCommand(c, n))
	}
	units := c.Paths().Unit
	if c.Address != "" {
		units += " repld-address"
	}
	fmt.Fprintf(w, `
  chown -R repld: %s && systemctl enable --now %s   # on that node
  replctl restore --in-place --latest%s   # on one data node, once all nodes run

Only the settings that init writes were copied, so add your own again.
Clients keep their credentials, and find the new addresses in %s.
`, c.Paths().Config, units, flags, filepath.Join(c.Dir, setup.UsersDir))
}

// initFromAuthorities writes a cluster with the authorities in dir, which has nothing else.
func (a *app) initFromAuthorities(c *setup.Cluster, dir string) error {
	if filepath.Clean(dir) == filepath.Clean(c.Dir) {
		return usageError("%s has the old authorities: choose another folder with --dir", dir)
	}
	c.Authorities = dir
	if err := c.WriteFiles(); err != nil {
		return err
	}
	if err := a.printNextSteps(c); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.out, `WARNING: %[1]s has only the authorities. Certificates stay valid, but all passwords are new, and no
setting was copied. If a data node is left, copy its /etc/repld to %[1]s/NODE, and repeat the command.
`, dir)
	return err
}
