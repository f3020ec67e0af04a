// Package swarm checks that every value stays right, at any size and through every tool.
//
// Its workloads follow swarm testing (Groce and others, ISSTA 2012): each seed picks a few commands
// and a few arguments and repeats them on two keys. That reaches states which a uniform mix of all
// commands does not, such as hundreds of insertions at one place of a list.
//
// TestAgainstRedis compares replies and contents with a real Redis, and shrinks a failure.
// TestRoundTrip sends the result of such workloads through every way in which data travels.
//
// Both run fixed seeds unless the environment says otherwise:
//
//	REPLD_SEED=7          only this seed
//	REPLD_SWARM_TIME=15m  seeds for this long, from REPLD_SEED or a random one
//	REPLD_BIN=DIR         the repld and replctl in DIR, such as those of a release
package swarm
