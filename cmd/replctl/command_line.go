package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/operate/cmdline"
)

// commandLine is a replctl command to print for the operator.
type commandLine = cmdline.Line

// typedCommand returns the command as it was given, without some flags, and without those that
// concern only its output.
func typedCommand(cmd *cobra.Command, without ...string) commandLine {
	line := commandLine(slices.Concat(strings.Fields(cmd.CommandPath()), cmd.Flags().Args()))
	cmd.Flags().SortFlags = false // the command has no further use for that order
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(without, f.Name) && f.Name != "output" {
			line = append(line, flagWords(f)...)
		}
	})
	return line
}

// nodeFlags returns the flags with which cmd has named the local node.
func nodeFlags(cmd *cobra.Command) (words []string) {
	for _, name := range []string{"config", "socket"} {
		if f := cmd.Flags().Lookup(name); f.Changed {
			words = append(words, flagWords(f)...)
		}
	}
	return words
}

func flagWords(f *pflag.Flag) (words []string) {
	value := f.Value.String()
	if list, ok := f.Value.(pflag.SliceValue); ok {
		if f.Value.Type() == "stringArray" { // its items may contain commas
			for _, item := range list.GetSlice() {
				words = append(words, "--"+f.Name, item)
			}
			return words
		}
		value = strings.Join(list.GetSlice(), ",")
	}
	switch {
	case f.NoOptDefVal == "":
		return []string{"--" + f.Name, value}
	case value == f.NoOptDefVal:
		return []string{"--" + f.Name}
	}
	return []string{"--" + f.Name + "=" + value}
}
