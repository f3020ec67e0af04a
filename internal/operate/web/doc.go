// Package web serves the status page. Every node serves it, and it shows which node is active,
// whether failover would succeed, and any problems.
//
// # Privacy
//
// The page has no login, so it shows only what a monitoring system may know: node names, roles,
// positions, counts, and generic alarm descriptions with their fixes. It never shows keys,
// addresses, or free text that may quote them (reasons, errors and alarm texts). Those are
// available through replctl and the admin socket.
//
// # Implementation
//
// All assets are embedded, and the Content Security Policy forbids requests to other origins. The
// page works without JavaScript. With it, the page fetches View as JSON every two seconds and draws
// charts. The cluster is queried at most once a second, regardless of the number of viewers.
package web
