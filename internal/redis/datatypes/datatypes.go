// Package datatypes lists the data types, for the server and for the tools that convert values.
//
// A new type is a package that returns a [commands.Module], and an entry in this package's list of
// modules. Its values are then replicated, verified, salvaged, resharded, imported and exported.
// A further module needs a state version that is not yet released: an older node would store its
// values, but could not serve them.
package datatypes

import (
	"slices"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/bitmap"
	"repld/internal/redis/commands/geo"
	"repld/internal/redis/commands/hash"
	"repld/internal/redis/commands/hyperloglog"
	"repld/internal/redis/commands/list"
	"repld/internal/redis/commands/set"
	"repld/internal/redis/commands/str"
	"repld/internal/redis/commands/stream"
	"repld/internal/redis/commands/zset"
	"repld/internal/redis/json"
)

var modules = []*commands.Module{
	json.Module(),
}

// Modules returns all modules. The caller must not change them.
func Modules() []*commands.Module { return modules }

// ModuleOf returns the module with the type of id, whatever its version, or nil.
func ModuleOf(id kv.ModuleID) *commands.Module {
	for _, m := range modules {
		if m.ID.Name() == id.Name() {
			return m
		}
	}
	return nil
}

// Commands returns new table entries for the commands on keys and on all data types.
func Commands() []*commands.Command {
	all := slices.Concat(
		str.Commands(), commands.KeyCommands(), commands.ExpiryCommands(), hash.Commands(),
		list.Commands(), list.BlockingCommands(), set.Commands(), zset.Commands(), zset.BlockingCommands(),
		stream.Commands(), bitmap.Commands(), hyperloglog.Commands(), geo.Commands(), commands.SortCommands(),
	)
	for _, m := range modules {
		for _, cmd := range m.Commands() {
			cmd.Module = m
			all = append(all, cmd)
		}
	}
	return all
}
