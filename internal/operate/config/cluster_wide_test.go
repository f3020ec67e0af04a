package config

import (
	"slices"
	"strings"
	"testing"

	"repld/test/support/generated"
)

// The Helm chart gives a witness the settings that the program lists.
func TestWitnessKeysReference(t *testing.T) {
	generated.Check(t, "../../../deploy/helm/repld/witness-settings.yaml", "- "+strings.Join(witnessKeys(), "\n- ")+"\n")
}

// witnessKeys lists the settings that a witness takes from the configuration of the data nodes:
// those that must match on all nodes or that a joining node inherits, the rest of the sections on
// elections and the log, and the groups. The Helm chart has a generated copy.
func witnessKeys() []string {
	shared := slices.Concat(clusterWideKeys, invitationKeys, []string{"failover.", "heartbeat.", "token.", "log.", "slots", "slot_space"})
	keys := []string{"groups"}
	for _, f := range fields(&Config{}) {
		if matchesKey(f.Key, shared) && !matchesKey(f.Key, dataNodeKeys) && f.Key != "role" {
			keys = append(keys, f.Key)
		}
	}
	slices.Sort(keys)
	return keys
}
