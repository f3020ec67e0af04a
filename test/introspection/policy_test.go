//go:build integration

package introspection

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"repld/test/support/cluster"
)

// policies returns the request and response policy of each command and subcommand.
func policies(s *server) fields {
	all := fields{}
	var add func(commands any)
	add = func(commands any) {
		for _, c := range commands.([]any) {
			description := c.([]any)
			name := description[0].(string)
			all[name] = ""
			for _, tip := range description[7].([]any) {
				if strings.Contains(tip.(string), "_policy:") {
					all[name] += tip.(string) + " "
				}
			}
			add(description[9])
		}
	}
	add(s.do("COMMAND"))
	return all
}

func TestPoliciesEqualRedis(t *testing.T) {
	redis := startRedis(t)
	g, _ := startRepld(t, cluster.Spec{RedisVersion: redis.info()["redis_version"]})
	got, want := policies(g.replicas[0]), policies(redis)
	// Commands that are always refused claim no policy.
	maps.DeleteFunc(want, func(name, _ string) bool {
		_, known := got[name]
		return !known || matchesAny("config|rewrite acl|setuser acl|deluser acl|save", name)
	})
	if err := compare("COMMAND", got, want, "", nil); err != nil || len(want) < 200 {
		t.Errorf("of %d commands: %v", len(want), err)
	}
}

// allNodesArgs holds valid arguments for the commands that need some.
var allNodesArgs = map[string]string{
	"config|set": "slowlog-max-len 100", "script|load": "return(1)", "latency|history": "command",
	"client|setname": "me", "client|setinfo": "lib-name me",
}

// A client sends a command with the policy all_nodes to each node, and fails if one refuses it.
func TestAllNodesCommands(t *testing.T) {
	for _, reads := range []bool{false, true} {
		t.Run(fmt.Sprint("standby_reads=", reads), func(t *testing.T) {
			g, _ := startRepld(t, cluster.Spec{StandbyReads: reads})
			all := policies(g.master)
			maps.DeleteFunc(all, func(_, tips string) bool { return !strings.Contains(tips, "all_nodes") })
			for _, name := range []string{"script|load", "script|flush", "config|resetstat", "client|setname"} {
				if all[name] == "" {
					t.Errorf("%s does not have the policy all_nodes", name)
				}
			}
			for name := range all {
				for _, s := range g.servers() {
					s.do(strings.Replace(name, "|", " ", 1) + " " + allNodesArgs[name])
				}
			}
		})
	}
}

func TestScriptLoadOnStandby(t *testing.T) {
	g, _ := startRepld(t, cluster.Spec{StandbyReads: true})
	standby := g.replicas[0]
	sha := standby.do("SCRIPT LOAD return(7)").(string)
	if got := standby.do("EVALSHA_RO " + sha + " 0"); got != "7" {
		t.Errorf("the loaded script returns %v", got)
	}
	if got := fmt.Sprint(standby.call("SCRIPT", "LOAD", "return(")); !strings.HasPrefix(got, "ERR Error compiling") {
		t.Errorf("an invalid script: %s", got)
	}
	if got := fmt.Sprint(standby.do("SCRIPT FLUSH; SCRIPT EXISTS " + sha)); got != "[0]" {
		t.Errorf("SCRIPT EXISTS after SCRIPT FLUSH: %s", got)
	}
	if got := g.master.do("SCRIPT LOAD return(7)"); got != sha {
		t.Errorf("the active returns %v, the standby %s", got, sha)
	}
}

// A script runs under the sequencer lock, where the status of the group is not at hand.
func TestInfoInScripts(t *testing.T) {
	g, _ := startRepld(t, cluster.Spec{})
	const script = "redis.call('incr','n') return redis.call(ARGV[1],'replication','keyspace')"
	m := dial(t, g.master.addr)
	if got := fmt.Sprint(m.call("EVAL", script, "0", "info")); !strings.Contains(got, "role:master") || !strings.Contains(got, "db0:keys=1,") {
		t.Errorf("EVAL: %s", got)
	}
	m = dial(t, g.master.addr)
	m.write("MULTI\r\nINCR n\r\nCLIENT SETNAME me\r\nEVAL \"" + script + "\" 0 info\r\nEXEC\r\n")
	for range 4 {
		m.reply()
	}
	if got := fmt.Sprint(m.reply()); !strings.HasPrefix(got, "[2 OK # Replication") {
		t.Errorf("EXEC: %s", got)
	}
	if got := m.do("GET n"); got != "3" {
		t.Errorf("three increments give %v", got)
	}
}
