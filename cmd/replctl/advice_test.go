package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
)

func TestAlarmLinesEndWithTheNameInTheReference(t *testing.T) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Alarms: []string{"behind", "new"}, AlarmNames: []string{"background-garbage", "of-a-later-release c"}},
		{Node: "c", Alarms: []string{"of an older release"}},
	}}
	st.RaiseAlarm("no-answer b", "b: does not answer")
	want := []string{
		"b: does not answer [no-answer]",
		"a: behind [background]",
		"a: new [of-a-later-release]",
		"c: of an older release",
	}
	if got := alarms(st); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFindingsNameTheirAlarm(t *testing.T) {
	for subject, label := range map[string]string{
		"alarm path b": " [path]", "no-active": " [no-active]", "silent": " [no-answer]", "version": "",
	} {
		var out strings.Builder
		findingText(&out, 1, admin.Finding{Subject: subject, Message: "problem"}, "")
		if !strings.HasPrefix(out.String(), "1. problem"+label+"\n") {
			t.Errorf("%s: %s", subject, &out)
		}
	}
}

func TestAdvisedCommandsAreValid(t *testing.T) {
	for _, kind := range doctor.Kinds() {
		checkCommandLines(t, kind.Fix)
	}
	var checkExamples func(*cobra.Command)
	checkExamples = func(cmd *cobra.Command) {
		checkCommandLines(t, cmd.Example)
		for _, sub := range cmd.Commands() {
			checkExamples(sub)
		}
	}
	checkExamples(newRoot(newApp(ioStreams{})))
}

var (
	advisedCommand = regexp.MustCompile("replctl ([^`|&>#\n]+)")
	advisedWord    = regexp.MustCompile(`'[^']*'|\S+`)
)

// checkCommandLines checks the flags and arguments of each replctl command in text.
func checkCommandLines(t *testing.T, text string) {
	t.Helper()
	for _, match := range advisedCommand.FindAllStringSubmatch(text, -1) {
		a := newApp(ioStreams{})
		cmd, args, err := newRoot(a).Find(advisedWord.FindAllString(match[1], -1))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err == nil {
			err = errors.Join(cmd.ValidateArgs(cmd.Flags().Args()), cmd.ValidateRequiredFlags())
		}
		if err != nil {
			t.Errorf("%s: %v", match[0], err)
		} else if cmd.Flags().Changed("config") && !strings.HasPrefix(a.config, "/etc/") {
			t.Errorf("%s: an installed node has no %s", match[0], a.config)
		}
	}
}
