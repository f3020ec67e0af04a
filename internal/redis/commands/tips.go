package commands

import "repld/internal/redis/resp"

const allNodesSucceed = "request_policy:all_nodes response_policy:all_succeeded"

// tipsSince72 holds the tips that Redis 7.2 changed. The command tables have those of 7.0. Commands
// that are always refused, such as CONFIG REWRITE, get none.
var tipsSince72 = map[string]string{
	"client|setname":   allNodesSucceed,
	"client|setinfo":   allNodesSucceed,
	"config|resetstat": allNodesSucceed,
	"latency|reset":    "request_policy:all_nodes response_policy:agg_sum",
	"msetnx":           "",
	"randomkey":        "request_policy:all_shards response_policy:special nondeterministic_output",
	"scan":             "nondeterministic_output request_policy:special response_policy:special",
}

// UseTipsOf makes COMMAND report the tips of a version of Redis, by which clients route commands.
func (t *Table) UseTipsOf(v resp.Version) {
	if v.Before(resp.Redis72) {
		return
	}
	t.Each(func(c *Command) {
		if tips, changed := tipsSince72[c.Full]; changed {
			c.Tips = tips
		}
	})
}
