package main

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"repld/internal/operate/setup"
)

func (a *app) initCmd() *cobra.Command {
	var c setup.Cluster
	var users []string
	cmd := &cobra.Command{
		Use: "init CLUSTER NAME=HOST...", Short: "Write what the nodes of a new cluster need: configurations, certificates, first users",
		Long: `Write a folder for each node of a new cluster, which goes to /etc/repld of its machine, and below "` + setup.UsersDir + `" one for each user, with the certificate and the password of a service.
The folders "` + setup.AuthorityDir + `" and "` + setup.ClientAuthorityDir + `" go to no node: whoever has them can make a node, or a client's certificate. HOST is how the other nodes and clients reach the machine.

Two machines with data and a small third one that only votes (HOST:witness) are enough for a failover by itself. No node is asked, and nothing that exists is replaced.`,
		Example: `  replctl init shop a=192.0.2.11 b=192.0.2.12 w=192.0.2.13:witness
  replctl init shop a=192.0.2.11 b=192.0.2.12 w=192.0.2.13:witness --address 192.0.2.50/24 --archive file:///backup/repld
  replctl init shop a=db1.example.com b=db2.example.com c=db3.example.com --dir /root/shop --user cart,stock,report:read`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			c.Name = args[0]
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
			if c.Dir == "" {
				c.Dir = c.Name
			}
			if err := c.Write(); err != nil {
				return err
			}
			return a.sayNext(&c)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Dir, "dir", "", "`folder` to write to (default: the cluster's name)")
	f.StringSliceVar(&users, "user", []string{"app", "report:read"}, "`names` of the first users; NAME:read may only read")
	f.StringVar(&c.Address, "address", "", "free `address` of the nodes' network that moves with the active, with its prefix length: 192.0.2.50/24")
	f.StringSliceVar(&c.Also, "also", nil, "further `names` under which clients reach the active, for the certificates")
	f.StringVar(&c.Archive, "archive", "", "`URL` that backups and the log go to: file:///backup/repld, or s3://bucket/prefix?endpoint=host:port")
	f.IntVar(&c.Port, "port", 7600, "where nodes reach each other")
	f.IntVar(&c.ClientPort, "client-port", 6379, "where clients connect, with TLS")
	f.IntVar(&c.SentinelPort, "sentinel-port", 26379, "where Redis clients ask for the active")
	return cmd
}

// sayNext names the steps that are left.
func (a *app) sayNext(c *setup.Cluster) error {
	fmt.Fprintf(a.out, "%s has a folder for each node. Next, for each of them:\n\n", c.Dir)
	for _, n := range c.Nodes {
		fmt.Fprintf(a.out, "  scp %s/* root@%s:/etc/repld/\n", filepath.Join(c.Dir, n.Name), n.Host)
	}
	units := "repld"
	if c.Address != "" {
		units = "repld repld-address"
	}
	_, err := fmt.Fprintf(a.out, `
  chown -R repld: /etc/repld && systemctl enable --now %s   # there
  replctl doctor                                               # on any of them: what is left to mend

Each service gets a folder of %s: certificate and password. The operator's password is /etc/repld/%s.
Keep %s and %s in a safe place, away from the nodes.
`, units, filepath.Join(c.Dir, setup.UsersDir), setup.PasswordFile, filepath.Join(c.Dir, setup.AuthorityDir), filepath.Join(c.Dir, setup.ClientAuthorityDir))
	return err
}
