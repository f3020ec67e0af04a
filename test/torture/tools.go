package torture

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// diskBytes is the size of the sparse image of a loop disk.
const diskBytes = 512 << 20

// runTool runs an external program.
func runTool(args ...string) error {
	var out bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return nil
}

// missingTool returns a message naming the first tool that is not installed, or "".
func missingTool(tools ...string) string {
	for _, t := range tools {
		if _, err := exec.LookPath(t); err != nil {
			return t + " is not installed"
		}
	}
	return ""
}

// rootSkipReason returns a skip reason unless the process runs as root.
func rootSkipReason() string {
	if os.Geteuid() != 0 {
		return "requires root"
	}
	return ""
}
