// Package build names the version of repld that a program contains.
package build

import (
	"cmp"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"repld/internal/base/failpoint"
)

// release is the newest version in the changelog.
const release = "0.10.0"

// Version returns the versions of repld and Go. linked is what the Makefile has passed to the
// linker, or "". It marks a build with failpoints, which must not be installed.
func Version(linked string) string {
	info, _ := debug.ReadBuildInfo()
	v := cmp.Or(linked, ofModule(moduleVersion(info)))
	if failpoint.Enabled {
		v += "+failpoints"
	}
	return v + " " + runtime.Version()
}

// moduleVersion returns the version that Go has recorded for this module, or "". info may be nil.
func moduleVersion(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == "repld" {
			return cmp.Or(m.Replace, m).Version
		}
	}
	return ""
}

// pseudoVersion matches the date and the commit in Go's name for an untagged commit.
var pseudoVersion = regexp.MustCompile(`[-.](\d{8})\d{6}-([0-9a-f]{8})[0-9a-f]{4}$`)

// ofModule converts the version of a module to the form that the Makefile uses.
func ofModule(v string) string {
	v, dirty := strings.CutSuffix(v, "+dirty")
	name, tagged := strings.CutPrefix(v, "v")
	if !tagged {
		return release + "+devel"
	}
	if m := pseudoVersion.FindStringSubmatch(v); m != nil {
		name = release + "+git" + m[1] + "." + m[2]
	}
	if dirty {
		name += ".dirty"
	}
	return name
}
