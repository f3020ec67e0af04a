// Package node puts one process together: it opens the parts of the house in their order, ties them to each other, starts their goroutines in one visible list, and stops them in reverse.
//
// A Node holds a group (package group). A Witness holds none: it votes on the token and on who is alive, with the same voter, roster, alarms and Sentinel API.
package node
