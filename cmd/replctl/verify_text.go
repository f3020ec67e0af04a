package main

import (
	"fmt"
	"io"
	"time"

	"repld/internal/operate/admin"
)

// lastVerifyText prints the result of the most recent consistency check known to any node.
func lastVerifyText(w io.Writer, st admin.ClusterStatus) {
	var last *admin.Verification
	for _, n := range st.Nodes {
		if v := n.Verified; v != nil && (last == nil || v.At.After(last.At)) {
			last = v
		}
	}
	if last == nil {
		return
	}
	how := "on request"
	if last.Automatic {
		how = "on schedule"
	}
	fmt.Fprintf(w, "last verified: %s, %s: %s\n", last.At.Format(time.DateTime), how, last.Summary)
}
