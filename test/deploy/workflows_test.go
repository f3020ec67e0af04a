package deploy

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// GitHub has retired Node 20, on which the older versions of its actions run.
func TestActionsRunOnNode24(t *testing.T) {
	first := map[string]int{
		"checkout": 5, "setup-go": 6, "setup-node": 5, "cache": 5,
		"upload-artifact": 6, "download-artifact": 7, "attest": 4,
	}
	workflows, _ := filepath.Glob("../../.github/workflows/*.yml")
	actions, _ := filepath.Glob("../../.github/actions/*/action.yml")
	if len(workflows) == 0 {
		t.Fatal("no workflows")
	}
	uses := regexp.MustCompile(`uses: actions/([\w-]+)\S*@v(\d+)`)
	for _, file := range append(workflows, actions...) {
		for _, match := range uses.FindAllStringSubmatch(read(t, file), -1) {
			if version, _ := strconv.Atoi(match[2]); version < first[match[1]] {
				t.Errorf("%s: %s needs at least v%d", file, match[0], first[match[1]])
			}
		}
	}
}

func TestEveryReleasedFileIsAttestedFirst(t *testing.T) {
	workflow := read(t, "../../.github/workflows/release.yml")
	steps := regexp.MustCompile(`(?s)uses: actions/attest@.*subject-path: \|(.*?)- name:.*gh release upload .* --clobber ([^\n]*)`)
	match := steps.FindStringSubmatch(workflow)
	if match == nil || !slices.Equal(strings.Fields(match[1]), strings.Fields(match[2])) {
		t.Errorf("the attested and the uploaded files differ: %q", match)
	}
}

// The files are checked before they are pushed, what is pushed is attested, and no job that can
// sign has the repository's code.
func TestRegistryIsAttested(t *testing.T) {
	text := read(t, "../../.github/workflows/release.yml")
	order := regexp.MustCompile(`(?s)gh attestation verify .*deploy/publish.sh .*` +
		`fromJSON\(needs.registry.outputs.pushed\).*uses: actions/attest@.*push-to-registry: true`)
	if !order.MatchString(text) {
		t.Errorf("the workflow does not match %s", order)
	}
	var workflow struct {
		Jobs map[string]struct {
			Permissions map[string]string
			Steps       []struct{ Uses string }
		}
	}
	must(t, yaml.Unmarshal([]byte(text), &workflow))
	for name, job := range workflow.Jobs {
		for _, step := range job.Steps {
			if job.Permissions["id-token"] != "" && strings.HasPrefix(step.Uses, "actions/checkout") {
				t.Errorf("the job %s can sign, and checks out the code", name)
			}
		}
	}
}
