package main

import (
	"fmt"
	"io"
	"os"
	"os/user"
	"strconv"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/platform"
)

// serviceUser runs the nodes that the packages install.
const serviceUser = "repld"

func (a *app) backupKeygenCmd() *cobra.Command {
	return &cobra.Command{
		Use: "keygen FILE", Short: "Generate an encryption key for archive.key_file",
		Long: `Write a new key (an age identity) to FILE, which must not exist. Keep a copy outside
of this machine: without it an encrypted archive cannot be read. A key needs a new archive.url,
because an existing archive cannot be encrypted.

Only the file's owner can read it. If root runs the command, that is the owner of the directory or,
in a directory of root, the user ` + serviceUser + `.`,
		Example: "  replctl backup keygen /etc/repld/archive.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			file := args[0]
			public, err := archive.NewKey(file)
			if err != nil {
				return err
			}
			rootOnly := os.Geteuid() == 0 && !giveToNode(file)
			return a.emit(map[string]string{"file": file, "public": public}, func(w io.Writer) {
				fmt.Fprintf(w, "%s holds a new key, %s: keep a copy elsewhere\n", file, public)
				fmt.Fprintln(w, "if the cluster has archived before, also set a new archive.url")
				if rootOnly {
					fmt.Fprintf(w, "only root can read it; for another user: chown USER %s\n", file)
				}
			})
		},
	}
}

// giveToNode gives a file that root has created to the user that runs the node, if it finds one.
func giveToNode(path string) bool {
	platform.InheritOwner(path)
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	if file, ok := platform.FileOf(info); ok && file.UID != 0 {
		return true
	}
	service, err := user.Lookup(serviceUser)
	if err != nil {
		return false
	}
	uid, err := strconv.Atoi(service.Uid)
	return err == nil && os.Lchown(path, uid, -1) == nil
}
