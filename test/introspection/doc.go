// Package introspection compares the commands that describe a server with a real Redis that has two
// replicas: INFO, ROLE, CLIENT LIST, PUBSUB, MEMORY and the routing tips of COMMAND. Both groups
// get the same clients and the same commands, and repld reports the version of that Redis.
//
// A field must be equal unless a rule in the test says otherwise, and may be missing only if
// docs/reference/compatibility.md lists it. NEWER names another redis-server than the one on the
// path.
//
// In the e2e tier, three shards with two replicas each are compared with a Redis Cluster: healthy,
// with a node being seeded, with a shard down, and on a node that is cut off.
package introspection
