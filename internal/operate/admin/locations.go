package admin

import (
	"context"
	"net/http"
)

// PathLocations tells local tools where a node's files are: GET → []Locations, one per group. Only
// the admin socket serves it.
const PathLocations = "/v1/locations"

// Locations holds the names and paths of one group on a node. It contains no secrets.
type Locations struct {
	Cluster        string `json:"cluster"`
	Node           string `json:"node"`
	Group          string `json:"group"`
	Data           string `json:"data"`
	ClientSocket   string `json:"client_socket,omitempty"`
	PasswordFile   string `json:"password_file,omitempty"`
	ArchiveURL     string `json:"archive_url,omitempty"`
	ArchiveKeyFile string `json:"archive_key_file,omitempty"`
}

// WithLocations serves PathLocations from get, and passes other requests to next.
func WithLocations(next http.Handler, get func() []Locations) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != PathLocations {
			next.ServeHTTP(w, r)
		} else if requireMethod(w, r, http.MethodGet) {
			writeJSON(w, http.StatusOK, get())
		}
	})
}

// Locations returns the locations of all groups of the node.
func (c *Client) Locations(ctx context.Context) (all []Locations, err error) {
	err = c.getJSON(ctx, PathLocations, &all)
	return all, err
}

// PathSettings tells local tools the settings of a node in place of Redis, which no file has: GET →
// Settings. Only the admin socket of such a node serves it.
const PathSettings = "/v1/settings"

// Settings are those of a running node. They contain no secrets.
type Settings struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	YAML    string `json:"yaml"`           // as in repld.yml, without the defaults
	File    string `json:"file,omitempty"` // absolute path of the file that has some of them
}

// SettingsHandler serves PathSettings from get.
func SettingsHandler(get func() (Settings, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodGet) {
			return
		}
		s, err := get()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		writeJSON(w, http.StatusOK, s)
	})
}

// Settings returns the settings of a node in place of Redis.
func (c *Client) Settings(ctx context.Context) (s Settings, err error) {
	err = c.getJSON(ctx, PathSettings, &s)
	return s, err
}
