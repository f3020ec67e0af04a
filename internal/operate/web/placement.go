package web

import (
	_ "embed"
	"html/template"
	"net/http"
	"slices"

	"repld/internal/operate/admin"
)

//go:embed placement.html
var placementSource string

var placementTemplate = template.Must(template.New("placement").Funcs(template.FuncMap{
	"css": func() template.CSS { return template.CSS(style) },
	"runsOn": func(g admin.GroupPlacement, node string) bool {
		return slices.ContainsFunc(g.CurrentMembers(), func(m admin.GroupMember) bool { return m.Node == node })
	},
}).Parse(placementSource))

// PlacementHandler serves an overview of the groups that own slots, with links to the pages of
// those that run on this node. See Options for hosts.
func PlacementHandler(hosts []string, placement func() admin.Placement) http.Handler {
	return (&page{o: Options{Hosts: hosts}}).withSecurityChecks(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_ = placementTemplate.Execute(w, placement()) // the browser may have disconnected
	})
}
