//go:build integration

package server

import (
	"context"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/difftest"
)

// documentedCommands returns a line for each command in COMMAND DOCS: its name and its keywords.
func documentedCommands(t *testing.T, d difftest.Dial) string {
	client := redis.NewClient(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) { return d() }, ReadTimeout: -1})
	defer func() { _ = client.Close() }()
	docs, err := client.Do(t.Context(), "COMMAND", "DOCS").Result()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(slices.Sorted(slices.Values(commandLines(docs))), "")
}

func commandLines(docs any) (lines []string) {
	byName, _ := docs.(map[any]any)
	for name, entry := range byName {
		doc := entry.(map[any]any)
		words := append([]string{strings.ToLower(name.(string))}, keywords(doc)...)
		lines = append(append(lines, strings.Join(words, " ")+"\n"), commandLines(doc["subcommands"])...)
	}
	return lines
}

func keywords(doc map[any]any) (all []string) {
	if token, _ := doc["token"].(string); token != "" {
		all = append(all, strings.ToUpper(token))
	}
	arguments, _ := doc["arguments"].([]any)
	for _, a := range arguments {
		all = append(all, keywords(a.(map[any]any))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// missingFeatures returns what is in theirs but not in ours, as "command" or "command:KEYWORD".
func missingFeatures(ours, theirs string) (missing []string) {
	have := map[string][]string{}
	for line := range strings.Lines(ours) {
		words := strings.Fields(line)
		have[words[0]] = words
	}
	for line := range strings.Lines(theirs) {
		words := strings.Fields(line)
		if have[words[0]] == nil {
			missing = append(missing, words[0])
			continue
		}
		for _, keyword := range words[1:] {
			if !slices.Contains(have[words[0]], keyword) {
				missing = append(missing, words[0]+":"+keyword)
			}
		}
	}
	return missing
}

// Each command and option in COMMAND DOCS of Redis 8.8 and Valkey 9.1 is implemented, or is listed
// with a reason in testdata/unsupported.txt.
func TestCurrentServersCommands(t *testing.T) {
	_, socket := startServer(t, Options{Backend: newFake(t)})
	theirs := ""
	for server := range currentServers {
		theirs += recorded(t, server, "commands.txt", func(d difftest.Dial, _ string) string { return documentedCommands(t, d) })
	}
	missing := missingFeatures(documentedCommands(t, dialer(socket)), theirs)
	list, err := os.ReadFile("testdata/unsupported.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		if line[0] != '\t' {
			continue // a reason
		}
		for _, pattern := range strings.Fields(line) {
			before := len(missing)
			missing = slices.DeleteFunc(missing, func(name string) bool { ok, _ := path.Match(pattern, name); return ok })
			if len(missing) == before {
				t.Errorf("%s is not missing: take it off the list", pattern)
			}
		}
	}
	if slices.Sort(missing); len(missing) > 0 {
		t.Errorf("neither implemented nor listed: %s", slices.Compact(missing))
	}
}
