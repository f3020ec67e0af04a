//go:build e2e

package loopdisk

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"repld/test/support/testenv"
)

// A failed disk must be usable after attach, even if another mount namespace keeps the failed mount
// alive for a while.
func TestAttachWaitsForNamespace(t *testing.T) {
	if why := SkipReason(); why != "" {
		testenv.Missing(t, "loop-device", "%s", why)
	}
	testenv.Program(t, "unshare")
	for name, fail := range map[string]func(*Disk) error{"cut": (*Disk).Cut, "abort": (*Disk).Abort} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d, err := New(t.TempDir(), "held", 16<<20)
			must(err)
			defer func() { must(d.Remove()) }()
			must(fail(d))
			holder := exec.Command("unshare", "--mount", "sh", "-c", "echo made; exec sleep 0.5")
			says, err := holder.StdoutPipe()
			must(err)
			must(holder.Start())
			defer func() { must(holder.Wait()) }()
			_, err = bufio.NewReader(says).ReadString('\n')
			must(err)

			must(d.Detach())
			must(d.Attach())
			must(os.WriteFile(filepath.Join(d.Mount, "file"), []byte("x"), 0o600))
		})
	}
}
