// Package web is the status page for people: one page, served by every node, that says who is active, whether somebody would take over, and what is wrong.
//
// # Who sees what
//
// The page has no login, so it tells only what monitoring may know: names of nodes, roles, positions, numbers, and alarms by their kind with their cure. It never shows keys, addresses, or what persons and
// programs wrote (reasons, errors, texts of alarms may quote them): those are for `replctl`, behind the admin socket.
//
// # How
//
// Everything is embedded; the browser asks nobody else, and the policy that is sent with the page forbids it to. The page is whole without scripts. With them it asks for View as JSON every two seconds,
// and draws the curves. However many look, the cluster is asked once a second at most.
package web
