# Prints the makefiles' lines of the form "target: ## description" under headings, for `make help`.

function heading(target) {
	if (target ~ /^(build|test|lint|references|demo|clean|help)$/) return "Every day"
	if (target ~ /^demo-/) return "Demonstrations"
	if (target ~ /^bench/) return "Benchmarks"
	if (target ~ /^(install|cross|packages|image|redis-image|manifest|release)$/) return "Packaging"
	if (target ~ /^(torture|sim|mutants|fuzz|faults)/) return "Fault injection"
	return "More tests and checks"
}

BEGIN { FS = ":.*## " }

/^[a-z0-9-]+:.*## / { listed[heading($1)] = listed[heading($1)] sprintf("  make %-19s %s\n", $1, $2) }

END {
	n = split("Every day,More tests and checks,Fault injection,Demonstrations,Packaging,Benchmarks", order, ",")
	for (i = 1; i <= n; i++) printf "%s%s\n%s", (i > 1 ? "\n" : ""), order[i], listed[order[i]]
}
