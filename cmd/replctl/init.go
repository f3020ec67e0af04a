package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/operate/settings"
	"repld/internal/operate/setup"
)

const allowOneCopyFlag = "allow-one-copy"

func (a *app) initCmd() *cobra.Command {
	c := setup.Cluster{BackupEvery: "1d", Retain: "7d"}
	var users, members, removed, moved []string
	var add, from string
	var encrypt, update, allowOneCopy bool
	cmd := &cobra.Command{
		Use: "init CLUSTER NAME=HOST...", Short: "Generate the configuration, certificates and initial users of a new cluster",
		Long: `Create a folder for each node of a new cluster, to be copied to /etc/repld on its machine.
The folder "` + setup.UsersDir + `" holds the certificate, password and connection settings of each user (service).
Keep the whole folder at another site, and off the nodes: a restore needs it, and anyone who has it
can issue certificates. HOST is the address at which other nodes and clients reach the machine.

Name three data nodes: the cluster then survives the loss of any one, and every acknowledged write
is on two machines. Two data nodes and a machine that only votes (HOST:witness) need
--allow-one-copy; see docs/operating/witness.md.

The command contacts no node and overwrites no file. With --archive, the cluster takes a backup
every day, and keeps what a restore to any point of the last 7 days needs.

With --shards, clients use the Redis Cluster protocol. Several shards are groups g1, g2, … on
consecutive client ports. replctl group move spreads them over more machines, and replctl reshard
changes their number.

With --from, the cluster replaces another one by replctl reshard. It gets that cluster's users,
password and authorities, so clients need no new credentials, and by default its number of shards.
It also keeps that cluster's --allow-one-copy.
To run it on the same machines, add --instance: it then uses /etc/repld-NAME, /var/lib/repld-NAME,
/run/repld-NAME and the unit repld@NAME, and by default the old ports plus 100.

With --from and the old cluster's own name, the folders are for replctl restore on other machines.
They also keep its ports, slots and archive. Add --rehearsal to try that while the real cluster
serves: the copy then has neither its archive nor its virtual IP.

With --add, write the folder of one more node beside those of an earlier init. It gets the settings
and files that they have in common, and joins the running cluster with replctl node add.

With --update, change the members in the existing folders, and the addresses in those of the users.
Name all members, and those that have left in --removed. Your edits stay. Each change of members
prints this command.`,
		Example: `  replctl init shop a=192.0.2.11 b=192.0.2.12 c=192.0.2.13
  replctl init shop a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --address 192.0.2.50/24 --archive file:///backup/repld
  replctl init shop a=db1.example.com b=db2.example.com c=db3.example.com --dir /root/shop --user cart,stock,report:read
  replctl init shop a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --shards 4
  replctl init shop2 a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --from shop --shards 8 --instance shop2
  replctl init shop a=192.0.2.21 b=192.0.2.22 c=192.0.2.23 --from shop --dir drill --rehearsal
  replctl init redis a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --redis-server
  replctl init shop --add d=192.0.2.14
  replctl init shop --update b=192.0.2.12 c=192.0.2.13 d=192.0.2.14 --removed a`,
		Args: func(cmd *cobra.Command, args []string) error {
			if add != "" {
				return cobra.ExactArgs(1)(cmd, args)
			}
			return cobra.MinimumNArgs(2)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			c.Name, c.Dir = args[0], cmp.Or(c.Dir, args[0])
			if add != "" {
				return a.initJoiningNode(c.Name, c.Dir, add)
			}
			if update {
				return a.updateFolder(c.Name, c.Dir, args[1:], members, removed, moved)
			} else if members != nil || removed != nil || moved != nil {
				return usageError("--moved, --members and --removed need --update")
			}
			for _, arg := range args[1:] {
				n, err := setup.ParseNode(arg)
				if err != nil {
					return usageError("%v", err)
				}
				c.Nodes = append(c.Nodes, n)
			}
			for _, u := range users {
				c.Users = append(c.Users, setup.ParseUser(u))
			}
			if err := checkRemoteArchive(c.Archive); err != nil {
				return usageError("--archive: %v", err)
			}
			if allowOneCopy {
				c.SyncPolicy = settings.PolicyShrink
			}
			if encrypt {
				key, _, err := archive.GenerateKey()
				if err != nil {
					return err
				}
				c.ArchiveKey, c.NewArchiveKey = setup.ArchiveKeyFile, key
			}
			if from != "" && c.Instance == "" && setup.HasOnlyAuthorities(from) {
				return a.initFromAuthorities(&c, from)
			}
			if from != "" {
				return initReplacement(a.out, &c, from, cmd.Flags())
			} else if c.Instance != "" {
				return usageError("--instance needs --from")
			}
			if err := c.WriteFiles(); err != nil {
				return err
			}
			if c.RedisServer {
				return printRedisServerSteps(a.out, &c)
			}
			return a.printNextSteps(&c)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Dir, "dir", "", "`folder` to write to (default: the cluster's name)")
	f.StringSliceVar(&users, "user", []string{"app", "report:read", "exporter:monitor"},
		"`names` of the first users; NAME:read may only read, and NAME:monitor has what redis_exporter needs")
	f.BoolVar(&c.NoClientCerts, "no-client-certs", false, "do not require certificates of TCP clients; they still need TLS and a password")
	f.StringVar(&c.Address, "address", "", "virtual IP: an unused `address` in the nodes' network that moves with the active, with prefix length, like 192.0.2.50/24")
	f.StringSliceVar(&c.ExtraNames, "also", nil, "additional host `names` of the active to include in the certificates")
	f.StringVar(&c.Archive, "archive", "", "`URL` that backups and the log go to: "+archive.URLForms)
	f.BoolVar(&encrypt, "encrypt-archive", false,
		"encrypt the archive with a key that is written to the folder of each data node")
	f.IntVar(&c.Port, "port", setup.DefaultPort, "port for traffic between nodes")
	f.IntVar(&c.ClientPort, "client-port", setup.DefaultClientPort, "port for clients (TLS)")
	f.IntVar(&c.ForwardPort, "forward-port", 0, "`port` for clients (TLS) on which every data node takes writes, for load balancers and clients without Sentinel support (default: none)")
	f.IntVar(&c.SentinelPort, "sentinel-port", setup.DefaultSentinelPort, "port of the Sentinel API, where Redis clients discover the active")
	f.IntVar(&c.Shards, "shards", 0, "turn on cluster mode, and divide the keys among this `number` of groups")
	f.IntVar(&c.Copies, "copies", 0, "`number` of data nodes of each shard: 3, or 2 and a witness "+
		"with --allow-one-copy (default: 3 if possible)")
	f.BoolVar(&allowOneCopy, allowOneCopyFlag, false,
		"accept two data nodes: while one is down, the other acknowledges writes alone (sync.policy shrink)")
	f.StringVar(&from, "from", "", "`folder` that init wrote for the cluster that this one replaces")
	f.StringVar(&c.Instance, "instance", "", "with --from: `name` of a second repld on the old cluster's machines")
	f.BoolVar(&c.Rehearsal, "rehearsal", false,
		"with --from: write folders for spare machines, which cannot affect the real cluster")
	f.StringVar(&add, "add", "", "write only the folder of a node that joins: `NAME=HOST`, or NAME=HOST:witness")
	f.BoolVar(&update, "update", false, "bring the folders up to date with the nodes named")
	f.StringArrayVar(&members, "members", nil,
		"with --update: `GROUP=NODE,...` for each of several groups; a witness is NODE:witness")
	f.StringSliceVar(&removed, "removed", nil, "with --update: `names` of the nodes that have left")
	f.StringSliceVar(&moved, "moved", nil,
		"with --update: `NAME[=FORMER_HOST]`, to replace that host in its file and certificate")
	for _, inherited := range []string{
		"user", "no-client-certs", "address", "also", "archive", "port", "client-port",
		"forward-port", "sentinel-port", "shards", "copies", "from", "instance", allowOneCopyFlag,
	} {
		cmd.MarkFlagsMutuallyExclusive("add", "update", inherited)
	}
	cmd.MarkFlagsMutuallyExclusive("add", "update", "encrypt-archive")
	cmd.MarkFlagsMutuallyExclusive("add", "update", "rehearsal")
	cmd.MarkFlagsMutuallyExclusive("add", "members")
	cmd.MarkFlagsMutuallyExclusive("add", "removed")
	cmd.MarkFlagsMutuallyExclusive("add", "moved")
	addRedisServerFlag(cmd, &c)
	return cmd
}

// initJoiningNode writes the folder of a node that joins, and prints the remaining steps.
func (a *app) initJoiningNode(cluster, dir, node string) error {
	n, err := setup.ParseNode(node)
	if err != nil {
		return usageError("--add %v", err)
	}
	added, err := setup.AddNode(cluster, dir, n)
	if err != nil {
		return err
	}
	paths := added.Cluster.Paths()
	units, flags := paths.Unit, "--addr "+net.JoinHostPort(n.Host, strconv.Itoa(added.Cluster.Port))
	// OLD passes its role on.
	role := map[bool]string{false: "data node", true: "witness"}[n.Witness]
	replace := fmt.Sprintf("  # or, in place of a %s: replctl node replace OLD %s %s\n", role, n.Name, flags)
	if n.Witness {
		flags += " --witness"
	} else if added.Cluster.Address != "" {
		units += " repld-address"
	}
	join := fmt.Sprintf("node add %s %s", n.Name, flags)
	if added.Cluster.Shards > 1 {
		join = "group move GROUP --from NODE --to " + n.Name
		replace = ""
	}
	reminder := "If settings, password or users were changed only on the nodes, change them here too."
	if len(added.Differing) > 0 {
		reminder += "\nWARNING: these were not copied, because they may differ from node to node: " +
			strings.Join(added.Differing, ", ")
	}
	if w := added.WitnessOnHost; w != "" && !n.Witness {
		reminder += "\nIf the witness " + w + " still runs on that machine, remove it first: see docs/operating/witness.md."
		replace = ""
	}
	// The unit is not ready until the next step admits the node.
	start := fmt.Sprintf("chown -R repld: %s && systemctl enable --now --no-block %s",
		paths.Config, units)
	if added.Cluster.RedisServer {
		start = redisServerStart(added.Cluster, n)
		reminder += "\nGive the folder to the user that runs the node. A standby needs an empty " +
			"directory,\nand the arguments and the password of the others."
	}
	_, err = fmt.Fprintf(a.out, `%[1]s is the folder of node %[2]s.
%[3]s

  %[4]s
  %[5]s   # on that node
  replctl %[6]s   # on a data node of the cluster
%[7]s  replctl doctor
`, filepath.Join(dir, n.Name), n.Name, reminder, copyFolderCommand(added.Cluster, n), start, join,
		replace)
	if !n.Witness {
		printCredentialsAdvice(a.out, added.Cluster.Archive)
		printArchiveKey(a.out, added.Cluster)
	}
	return err
}

// copyFolderCommand returns the command that installs a node's folder on its machine.
func copyFolderCommand(c *setup.Cluster, n setup.Node) string {
	folder, to := filepath.Join(c.Dir, n.Name), c.Paths().Config
	if c.Instance != "" { // no package has created the directory
		return fmt.Sprintf("scp -rp %s root@%s:%s", folder, n.Host, to)
	}
	if entries, _ := os.ReadDir(folder); slices.ContainsFunc(entries, os.DirEntry.IsDir) {
		return fmt.Sprintf("scp -rp %s/* root@%s:%s/", folder, n.Host, to)
	}
	return fmt.Sprintf("scp %s/* root@%s:%s/", folder, n.Host, to)
}

// printNextSteps prints the remaining installation steps.
func (a *app) printNextSteps(c *setup.Cluster) error {
	fmt.Fprintf(a.out, "%s has a folder for each node. Next, for each of them:\n\n", c.Dir)
	for _, n := range c.Nodes {
		fmt.Fprintf(a.out, "  %s\n", copyFolderCommand(c, n))
	}
	units := "repld"
	if c.Address != "" {
		units = "repld repld-address"
	}
	credentials := "password"
	if !c.NoClientCerts {
		credentials = "certificate, password"
	}
	var agentHint string
	if c.Shards == 0 {
		agentHint = "Connect it through an agent on its machine: the unit repld-agent@USER, or repld agent.\n"
	}
	_, err := fmt.Fprintf(a.out, `
  chown -R repld: /etc/repld && systemctl enable --now %s   # on that node
  replctl wait --nodes && replctl doctor                       # on any node, to check the setup

Give each service its folder from %s (%s and `+setup.ConnectionFile+`).
%sThe operator's password is in /etc/repld/%s.
`, units, filepath.Join(c.Dir, setup.UsersDir), credentials, agentHint, setup.PasswordFile)
	printWhatToKeep(a.out, c)
	printArchiveKey(a.out, c)
	if c.Archive == "" {
		fmt.Fprintln(a.out, noArchiveWarning)
	}
	printPorts(a.out, c)
	return err
}

const noArchiveWarning = `Without --archive there are no backups: if all data nodes are lost, so is the data. replctl restore
--keys then reaches back only as far as a node's checkpoints and log. To add one, set archive.url.`

// printArchiveKey says what to do with the key of an encrypted archive.
func printArchiveKey(w io.Writer, c *setup.Cluster) {
	switch c.ArchiveKey {
	case "":
	case setup.ArchiveKeyFile:
		fmt.Fprintf(w, "Keep a copy of a data node's %s at another site: every restore needs it.\n",
			c.ArchiveKey)
	default:
		fmt.Fprintf(w, "Copy the key of the archive, %s, to each new data node.\n", c.ArchiveKey)
	}
}

// printWhatToKeep says what a restore needs beside the archive.
func printWhatToKeep(w io.Writer, c *setup.Cluster) {
	printCredentialsAdvice(w, c.Archive)
	fmt.Fprintf(w, "Keep the whole folder %s in a safe place, away from the nodes: "+
		"a restore needs it.\n", c.Dir)
}

// checkRemoteArchive keeps a wrong URL, which may contain a secret, out of the nodes' files. Only a
// node can judge a path, because init may run on another operating system.
func checkRemoteArchive(url string) error {
	if url == "" || strings.HasPrefix(url, "file:") {
		return nil
	}
	return archive.CheckURL(url)
}

func printCredentialsAdvice(w io.Writer, url string) {
	if variables := archive.SecretVariables(url); variables != "" {
		fmt.Fprintf(w, "Unless the machines have a role, add %s with %s\nto the folder of each data node.\n",
			archive.EnvFile, variables)
	}
}
