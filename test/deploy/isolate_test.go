//go:build e2e

package deploy

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"repld/test/support/testenv"
)

const (
	isolate     = "testdata/isolate.sh"
	isolatedEnv = "DEPLOY_TEST_ISOLATED"
)

// isolated runs body in a copy of the test process below isolate.sh, with the binaries in PATH. The
// test is skipped if the command probe fails there, which shows that the kernel lacks the feature.
func isolated(t *testing.T, feature, probe string, body func(*testing.T)) {
	if os.Getenv(isolatedEnv) != "" {
		body(t)
		return
	}
	need(t, "unshare", "catatonit", "ip")
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root", "create namespaces")
	}
	if _, err := try(isolate, "sh", "-ec", probe); errors.As(err, new(*exec.ExitError)) {
		testenv.Unsupported(t, feature, "%v", err)
	}
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.Command(isolate, os.Args[0], "-test.v", "-test.timeout=50m", "-test.run=^"+t.Name()+"$/"+subtests)
	if testing.Short() {
		cmd.Args = append(cmd.Args, "-test.short")
	}
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", "PATH="+binaries(t)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	// The prefix keeps go test from taking the inner results for its own.
	report := strings.ReplaceAll("\n"+strings.TrimSpace(string(out)), "\n", "\n| ")
	if err != nil && strings.Contains(report, testenv.RetryMark) && !testenv.Crash.Match(out) {
		testenv.SetupFailed(t, "%s", report)
	} else if err != nil {
		t.Fatal(err, report)
	}
	t.Log(report)
}

const containerProbe = "testdata/podman.sh; podman run --rm --pull=never localhost/pause --version"

// withImage is isolated with Podman and the image that `make image` builds.
func withImage(t *testing.T, body func(t *testing.T, image string)) {
	need(t, "podman", "runc", "iptables")
	isolated(t, "containers", containerProbe, func(t *testing.T) {
		image := "localhost/repld:" + release(t)
		run(t, "testdata/podman.sh")
		run(t, "../../deploy/image/build.sh", binaries(t), image)
		body(t, image)
	})
}
