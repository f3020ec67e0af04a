// Package settings declares the settings that the components of a group read, and what a
// declaration means. Package config fills them in from flags, the environment and a file, and
// declares the remaining settings, which say how a process is connected.
//
// A setting is a field of a section, such as [WAL.Retain] for wal.retain. Its tags are the only
// place that names it and gives its default:
//
//	key       its name within the section
//	default   its default in text form; "auto" if it depends on other settings
//	doc       its description in repld --help
//	oneof     the allowed values
//	zero      "ok" if a duration or a size may be 0
//	kind      "path" if it is made absolute
//
// Components receive whole sections and use the values as they are: zero means zero, never "the
// default". Code that has no configuration starts from [Default].
package settings
