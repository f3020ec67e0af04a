package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// zeroProblems says why a flag cannot be zero or an empty list, and what works. The code behind
// these flags takes zero for "not given". A key is the name of a flag, after that of its command
// if the flag means something else elsewhere.
func zeroProblems() map[string]string {
	return map[string]string{
		"grace": "that would delete the files of a backup in progress; " +
			"use --grace 24h, or --grace 1s if no backup runs",
		"valid":           "the certificate would expire at once; try --valid 8760h",
		"generation":      "generations begin at 1; omit the flag, or use --generation 1",
		"epoch":           "epochs begin at 1; omit the flag, or use --epoch 1",
		"to-lsn":          "the first record is 1; use at least --to-lsn 1",
		"to":              "the first record is 1; omit the flag, or use at least --to 1",
		"depth":           "a prefix needs a part; use --depth 1",
		"wait":            "no node could answer in time; omit the flag, or try --wait 1m",
		"budget":          "no fault would be tried; use a time like --budget 2m",
		"seed":            "seeds begin at 1; omit the flag, or use --seed 1",
		"copies":          "a shard needs data nodes; use --copies 3",
		"addr":            "omit the flag to keep the previous address, or use --addr HOST:PORT",
		"kind":            "omit the flag for all events, or use kinds like --kind alarm",
		"scenario":        "omit the flag for all scenarios, or use some like --scenario kill",
		"nodes":           "use --nodes for all nodes, or names like --nodes=a,b",
		"renew host":      "omit the flag to keep the hosts, or remove them with --host NODE",
		"restore members": "omit the flag to keep the members, or try --members a,b,c",
	}
}

func zeroProblem(cmd *cobra.Command, f *pflag.Flag) string {
	problems := zeroProblems()
	return cmp.Or(problems[cmd.Name()+" "+f.Name], problems[f.Name])
}

// checkExplicitFlags reports the values that a default would replace. They usually come from an
// unset shell variable. For example, promote --before "$EFFECT" must not become an ordinary
// promotion. A harmless one only gets a warning, because existing scripts may pass it.
func (a *app) checkExplicitFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch problem := checkExplicitFlag(cmd, f); {
		case problem == nil:
		case refusesZero(cmd, f):
			err = cmp.Or(err, problem)
		case !a.oneOfAll:
			fmt.Fprintf(a.err, "warning: continuing although %v\n", problem)
		}
	})
	return err
}

// refusesZero reports whether it is unsafe to continue with the default of f.
func refusesZero(cmd *cobra.Command, f *pflag.Flag) bool {
	if f.Value.Type() == "string" || isPatternFlag(f) || f.Name == "valid" {
		return true
	}
	path := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	given := flagsInUse(cmd.Flags())
	if path == "restore" && (given("plan") || (given("as") && !given("force"))) {
		return false
	}
	return slices.Contains(selectingFlags()[path], f.Name) && discardsData(path, given)
}

func checkExplicitFlag(cmd *cobra.Command, f *pflag.Flag) error {
	value := f.Value.String()
	why := zeroProblem(cmd, f)
	list, isList := f.Value.(pflag.SliceValue)
	switch {
	case f.Value.Type() == "string":
		if value == "" && f.Name != "reason" && f.Name != "note" {
			return usageError("--%s is empty; give it a value, or omit it", f.Name)
		}
	case isList && isPatternFlag(f) && slices.Contains(list.GetSlice(), ""):
		return usageError("--%s is empty; give it a pattern, or omit it", f.Name)
	case isList && why != "" && len(list.GetSlice()) == 0:
		return usageError("--%s is empty; %s", f.Name, why)
	case why != "" && (value == "0" || value == "0s"):
		return usageError("--%s is 0, but %s", f.Name, why)
	case f.Name == "width" && strings.HasPrefix(value, "-"):
		return usageError("--width %s is negative; -o json prints whole values", value)
	}
	return nil
}

func isPatternFlag(f *pflag.Flag) bool { return f.Name == "except" || f.Name == "keys" }

// flagsInUse returns a function like [pflag.FlagSet.Changed] that ignores --flag=false.
func flagsInUse(flags *pflag.FlagSet) func(name string) bool {
	return func(name string) bool {
		on, notBool := flags.GetBool(name)
		return flags.Changed(name) && (on || notBool != nil)
	}
}
