// Package config builds a validated Config from a YAML file, REPLD_… environment variables and
// command-line flags.
//
// The sources of a setting are, in order of precedence:
//
//	flag                  --sync-k 1
//	environment           REPLD_SYNC_K=1
//	file                  sync: {k: 1}
//	default               the `default` tag of the field in Config
//
// The fields of [Config] and their tags, which package settings explains, are the only list of
// settings. Flags, environment variable names, the check for unknown keys, `repld print-config` and
// the decoder are all derived from them.
//
// Load returns either a Config in which every field is ready to use, or an *Error that lists all
// problems, each with its key and location (file:line, environment variable or flag). Unknown keys,
// values of the wrong type and contradictory settings are errors, not warnings, because a
// misspelled sync policy would otherwise go unnoticed until a node fails.
//
// Node names are always values, never mapping keys, because viper lower-cases keys. The package
// does not depend on the node: package daemon maps a Config to node options.
package config
