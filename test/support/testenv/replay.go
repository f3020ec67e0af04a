package testenv

import (
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// Invocation describes how one test was compiled and started.
type Invocation struct {
	Package string   // the import path
	Test    string   // as from [testing.T.Name], or empty for the whole package
	Tags    []string // the build tags
	Race    bool
	Short   bool
	Env     []string // such as REPLD_SEED=7
}

// Replay returns the command that repeats a test of the running test binary. Each element of env
// has the form NAME=VALUE.
func Replay(test string, env ...string) string {
	i := Invocation{Test: test, Short: testing.Short(), Env: env}
	if info, ok := debug.ReadBuildInfo(); ok {
		i.Package = strings.TrimSuffix(info.Path, ".test")
		for _, setting := range info.Settings {
			switch setting.Key {
			case "-tags":
				i.Tags = strings.Split(setting.Value, ",")
			case "-race":
				i.Race = setting.Value == "true"
			}
		}
	}
	return i.Command()
}

// Command returns the make command that runs the test alone. It compiles with the flags of the
// test's tier, and so finds everything in Go's cache. It keeps the variables of this process that
// decide which cases a test has.
func (i Invocation) Command() string {
	words := slices.Clone(i.Env)
	for _, name := range []string{"NIGHTLY", "REPLD_VARIANTS"} {
		if value := os.Getenv(name); value != "" {
			words = append(words, name+"="+value)
		}
	}
	target := i.target()
	words = append(words, "make", target.name, "PKG=."+strings.TrimPrefix(i.Package, "repld"))
	if i.Test != "" {
		words = append(words, "RUN="+shellQuote(exactPattern(i.Test)))
	}
	tags := slices.DeleteFunc(slices.Clone(i.Tags), func(tag string) bool { return tag == "" || tag == target.tag })
	if len(tags) > 0 && !slices.Equal(tags, []string{"pebblegozstd"}) {
		words = append(words, "TAGS="+strings.Join(tags, ","))
	}
	switch {
	case i.Short && !target.short:
		words = append(words, "TESTFLAGS=-short")
	case !i.Short && target.short:
		words = append(words, "TESTFLAGS=-short=false")
	}
	return strings.Join(words, " ")
}

// makeTarget is a target of the Makefile that takes PKG and RUN.
type makeTarget struct {
	name  string
	tag   string // the build tag that it adds
	short bool   // it passes -short
}

func (i Invocation) target() makeTarget {
	switch {
	case i.Race:
		return makeTarget{name: "race", tag: "integration", short: true}
	case slices.Contains(i.Tags, "integration"):
		return makeTarget{name: "test-integration", tag: "integration"}
	case slices.Contains(i.Tags, "e2e"):
		return makeTarget{name: "test-e2e", tag: "e2e"}
	}
	return makeTarget{name: "test", short: true}
}

// exactPattern returns the pattern for -run that matches only the named test or subtest.
func exactPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
