// Package peers implements RPC between nodes over their mesh sessions. It also provides the
// [RoleTracker], which tracks the role that each node reports.
//
// A call returns when its context is done, whatever the peer does (R12). The package makes no
// decisions; callers interpret the responses.
package peers
