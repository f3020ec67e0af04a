package config

import (
	"strings"
	"testing"

	"repld/test/support/generated"
)

// The Helm chart gives a witness the settings that the program lists.
func TestWitnessKeysReference(t *testing.T) {
	generated.Check(t, "../../../deploy/helm/repld/witness-settings.yaml", "- "+strings.Join(WitnessKeys(), "\n- ")+"\n")
}
