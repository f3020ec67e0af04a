package config_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/internal/base/platform"
	"repld/internal/operate/config"
)

func TestSizesFollowTheMemory(t *testing.T) {
	for text, want := range map[string]string{
		"limits: {memory: 64GiB}":                                                        "160MiB 16MiB 64MiB []",
		"limits: {memory: 64GiB}, state: {cache: auto}":                                  "16352MiB 32MiB 64MiB []",
		"limits: {memory: 512MiB}, state: {cache: auto}":                                 "128MiB 16MiB 32MiB []",
		"limits: {memory: 1GiB}, state: {cache: auto, memtable: 16MiB}":                  "256MiB 16MiB 64MiB []",
		"limits: {memory: 1GiB}, state: {cache: auto}, disk: {reserve: 16MiB}":           "256MiB 16MiB 64MiB []",
		"limits: {memory: 256MiB}":                                                       "64MiB 8MiB 16MiB []",
		"limits: {memory: 256MiB}, state: {cache: 100MiB, memtable: 16MiB}":              "100MiB 16MiB 16MiB []",
		"limits: {memory: 256MiB}, state: {cache: 1GiB}":                                 "raise it, or lower state.cache",
		"limits: {memory: 1GiB}, state: {cache: auto}, groups: [{name: x}, {name: z}]":   "112MiB 16MiB 32MiB []",
		"limits: {memory: 1GiB}, groups: [{name: x, state: {cache: auto}}, {name: z}]":   "240MiB 16MiB 32MiB []",
		"groups: [{name: x, limits: {memory: 1GiB}}]":                                    "is the same for all groups",
		"limits: {memory: 128MiB}, groups: [{name: v}, {name: w}, {name: x}, {name: z}]": "8MiB 3MiB 8MiB []",
		"limits: {memory: 64MiB}":                                                        "is less than 128MiB",
		"state: {memtable: auto}":                                                        "state.memtable",
	} {
		c, err := config.Load(config.LoadOptions{File: write(t, "{cluster: shop, node: a, data: /var/lib/repld, "+text+"}")})
		g := c.GroupConfigs()[0]
		if got := fmt.Sprint(g.State.Cache, g.State.Memtable, g.Limits.QueueBytes, c.Warnings, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	if got := new(config.Config).Memory(); got != platform.Memory() {
		t.Errorf("the default is %d, want %d", got, platform.Memory())
	}
}

func TestTooManyGroupsForTheMemoryGetAWarning(t *testing.T) {
	for groups, warns := range map[int]bool{20: false, 64: true} {
		text := "cluster: shop\nnode: a\ndata: /var/lib/repld\nlimits: {memory: 384MiB}\ngroups:\n"
		for i := range groups {
			text += fmt.Sprintf("- name: g%d\n", i)
		}
		c, err := config.Load(config.LoadOptions{File: write(t, text)})
		if err != nil || strings.Contains(fmt.Sprint(c.Warnings), "will be exceeded") != warns {
			t.Errorf("%d groups: %v, %v", groups, c.Warnings, err)
		}
	}
}

func TestCacheNeedsRestartOnlyIfThatMatters(t *testing.T) {
	const auto = "state: {cache: auto}, limits.memory: "
	const witness = `role: witness, insecure: true, peers: [{name: a, addr: "a:1", role: witness},
  {name: b, addr: "b:1"}, {name: c, addr: "c:1"}], state.cache: `
	load := func(text string) *config.Config {
		c, err := config.Load(config.LoadOptions{File: write(t, "{cluster: shop, node: a, data: d, "+text+"}")})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	for edit, want := range map[[2]string]bool{
		{auto + "4GiB", auto + "4088MiB"}:      false,
		{auto + "4GiB", auto + "4104MiB"}:      false,
		{auto + "4GiB", auto + "1GiB"}:         true,
		{"limits.memory: 4GiB", auto + "4GiB"}: true,
		{witness + "1GiB", witness + "2GiB"}:   false,
	} {
		if _, changes := load(edit[0]).Reload(load(edit[1])); slices.Contains(changes.Restart, "state.cache") != want {
			t.Errorf("%q: %v", edit, changes)
		}
	}
}
