// Package workload runs go-redis clients against one group and records their history for package
// serial. The clients send pipelines of commands, transactions and scripts on lists and counters,
// and process jobs with blocking pops and a consumer group. They never repeat a write.
// Further workers leave while they wait for a job.
package workload
