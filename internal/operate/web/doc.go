// Package web serves the status page. Every node serves it. It says whether a group is healthy, how
// busy it is, and what to do about each alarm. A sharded cluster also has an overview, with one
// verdict and a map of its groups over its machines.
//
// # Privacy
//
// The page has no login, so it shows only what a monitoring system may know: node names, roles,
// positions, counts, and the kinds of alarms with their causes and fixes. It never shows keys,
// addresses, or free text that may quote them (reasons, errors and alarm texts). Those are
// available through replctl and the admin socket.
//
// # Implementation
//
// All assets are embedded, and the Content Security Policy forbids requests to other origins. The
// templates render everything, including the graphs, so the page is complete without JavaScript.
// The script only fetches it again every two seconds, and applies the differences. The cluster is
// queried at most once a second, regardless of the number of viewers.
package web
