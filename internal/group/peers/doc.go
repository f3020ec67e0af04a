// Package peers has nodes ask each other: typed calls over the sessions between them, and the roster, in which each node knows what the others say of their roles.
//
// A call ends within its context, whatever the other side does (R12). Nothing here decides anything: answers are the callers' to weigh.
package peers
