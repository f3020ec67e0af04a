// Package ocf treats a node with all its groups as one resource of Pacemaker. It does the work of
// replctl resource, which the agent deploy/ocf/repld calls.
package ocf
