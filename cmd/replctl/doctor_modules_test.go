package main

import (
	"testing"

	"repld/internal/operate/admin"
)

func TestDoctorFindsAShardWithoutJSON(t *testing.T) {
	formats := map[string]*admin.FormatStatus{"g1": {}, "g2": {}}
	if found := missingModules("g2", formats); len(found) > 0 {
		t.Errorf("without JSON: %v", found)
	}
	formats["g1"].Modules = []string{"ReJSON-RL"}
	for shard, want := range map[string]int{"g1": 0, "g2": 1, "down": 0} {
		if found := missingModules(shard, formats); len(found) != want {
			t.Errorf("%s: %v", shard, found)
		}
	}
}
