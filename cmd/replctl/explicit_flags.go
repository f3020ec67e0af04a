package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// zeroRefusals says why a flag cannot be zero or an empty list, and what works. The code behind
// these flags takes zero for "not given". A key is the name of a flag, after that of its command
// if the flag means something else elsewhere.
func zeroRefusals() map[string]string {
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
		"copies":          "a shard needs data nodes; use --copies 2 or 3",
		"addr":            "omit the flag to keep the previous address, or use --addr HOST:PORT",
		"kind":            "omit the flag for all events, or use kinds like --kind alarm",
		"scenario":        "omit the flag for all scenarios, or use some like --scenario kill",
		"nodes":           "use --nodes for all nodes, or names like --nodes=a,b",
		"renew host":      "omit the flag to keep the hosts, or remove them with --host NODE",
		"restore members": "omit the flag to keep the members, or try --members a,b,w:witness",
	}
}

func zeroRefusal(cmd *cobra.Command, f *pflag.Flag) string {
	refusals := zeroRefusals()
	return cmp.Or(refusals[cmd.Name()+" "+f.Name], refusals[f.Name])
}

// checkExplicitFlags refuses the values that a default would replace. They usually come from an
// unset shell variable. For example, promote --before "$EFFECT" must not become an ordinary
// promotion.
func checkExplicitFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) { err = cmp.Or(err, checkExplicitFlag(cmd, f)) })
	return err
}

func checkExplicitFlag(cmd *cobra.Command, f *pflag.Flag) error {
	value := f.Value.String()
	why := zeroRefusal(cmd, f)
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
