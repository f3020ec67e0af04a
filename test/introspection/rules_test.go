//go:build integration

package introspection

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rule relaxes the comparison of the fields that match one of its patterns.
type rule struct {
	patterns string
	accepts  func(name string, repld, redis fields) bool
}

func matchesAny(patterns, name string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		ok, _ := path.Match(pattern, name)
		return ok
	})
}

// sameMagnitude accepts numbers within a factor of 4.
func sameMagnitude(name string, repld, redis fields) bool {
	a, b := repld.number(name), redis.number(name)
	return a >= 0 && a <= 4*b && b <= 4*a
}

func positive(name string, repld, _ fields) bool    { return repld.number(name) > 0 }
func notNegative(name string, repld, _ fields) bool { return repld.number(name) >= 0 }
func notEmpty(name string, repld, _ fields) bool    { return repld[name] != "" }

func sameLength(name string, repld, redis fields) bool { return len(repld[name]) == len(redis[name]) }

// compare returns an error for each field of Redis that repld lacks although it is not in omitted,
// or whose value the first matching rule does not accept. Without a rule, the values must be equal.
func compare(what string, repld, redis fields, omitted string, rules []rule) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(redis)) {
		got, present := repld[name]
		ok := got == redis[name]
		if i := slices.IndexFunc(rules, func(r rule) bool { return matchesAny(r.patterns, name) }); i >= 0 {
			ok = rules[i].accepts(name, repld, redis)
		}
		switch listed := matchesAny(omitted, name); {
		case present && listed:
			errs = append(errs, fmt.Errorf("%s: the manual says that %s is omitted", what, name))
		case !present && !listed:
			errs = append(errs, fmt.Errorf("%s: %s is missing, Redis has %q", what, name, redis[name]))
		case present && !ok:
			errs = append(errs, fmt.Errorf("%s: %s is %q, Redis has %q", what, name, got, redis[name]))
		}
	}
	return errors.Join(errs...)
}

// omittedFields returns the patterns in the first column of the manual's table of omitted fields.
func omittedFields(t *testing.T) (patterns string) {
	manual, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(manual), "| Omitted fields |")
	table, _, _ = strings.Cut(table, "\n\n")
	quoted := regexp.MustCompile("`([^`]+)`")
	for row := range strings.SplitSeq(table, "\n| ") {
		first, _, _ := strings.Cut(row, "|")
		for _, m := range quoted.FindAllStringSubmatch(first, -1) {
			patterns += " " + m[1]
		}
	}
	return patterns
}

var infoRules = []rule{
	{"run_id master_replid master_replid2", sameLength},
	{"redis_git_* redis_build_id os executable mem_allocator *memory*_human", notEmpty},
	{"total_commands_processed total_net_input_bytes server_time_usec rdb_last_save_time db*.avg_ttl " +
		"total_system_memory maxclients used_memory_scripts_eval", sameMagnitude},
	{"allocator_*_bytes", notNegative},
	{"process_id tcp_port used_memory used_memory_rss used_memory_peak* used_memory_lua used_memory_vm_total " +
		"used_memory_dataset mem_fragmentation_ratio allocator_* mem_clients_normal aof_current_size " +
		"total_net_output_bytes repl_backlog_size repl_backlog_first_byte_offset repl_backlog_histlen " +
		"*_repl_offset slave?.offset slave?.port master_port", positive},
	{"uptime_in_seconds used_memory_scripts used_memory_functions mem_fragmentation_bytes mem_clients_slaves " +
		"client_recent_max_* instantaneous_* total_net_repl_* used_cpu_* rdb_changes_since_last_save slave?.lag " +
		"rdb_saves " +
		"master_link_down_since_seconds cmdstat_*.usec* latency_percentiles_*", notNegative},
	{"watching_clients total_watched_keys", notNegative}, // see expectFieldsOf74
	{"rdb_last_bgsave_time_sec", isMinusOne},             // Redis saves for replicas
}

// with returns rules that take precedence over base.
func with(base []rule, first ...rule) []rule { return append(first, base...) }

var clientRules = []rule{
	{"addr laddr", notEmpty},
	{"id fd", positive},
	{"tot-mem rbs rbp", notNegative}, // an idle connection frees its buffers
	{"age idle watch qbuf qbuf-free argv-mem", notNegative},
	{"multi-mem", sameMagnitude},
}

var memoryRules = []rule{
	{"keys.bytes-per-key clients.slaves *.caches *fragmentation.bytes allocator-rss.bytes", notNegative},
	{"peak.* total.allocated dataset.bytes clients.normal allocator* fragmentation", positive},
}
