// Package node assembles a repld node. It opens the components in dependency order, connects them,
// starts their goroutines from a single list, and stops them in reverse order.
//
// A [Node] hosts the data of one group (package group). A [Witness] holds no data and only votes on
// the token and in elections. Both use the same voter, roster, alarms and Sentinel API.
package node
