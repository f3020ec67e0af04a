//go:build e2e

package torture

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
	if why := diskSkipReason() + missingTool("unshare"); why != "" {
		testenv.Missing(t, "loop-device", "%s", why)
	}
	for name, fail := range map[string]func(*disk) error{"cut": (*disk).cut, "abort": (*disk).abort} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			d, err := newDisk(t.TempDir(), "held", 16<<20)
			must(err)
			defer func() { must(d.remove()) }()
			must(fail(d))
			holder := exec.Command("unshare", "--mount", "sh", "-c", "echo made; exec sleep 0.5")
			says, err := holder.StdoutPipe()
			must(err)
			must(holder.Start())
			defer func() { must(holder.Wait()) }()
			_, err = bufio.NewReader(says).ReadString('\n')
			must(err)

			must(d.detach())
			must(d.attach())
			must(os.WriteFile(filepath.Join(d.mount, "file"), []byte("x"), 0o600))
		})
	}
}
