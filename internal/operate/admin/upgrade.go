package admin

// FinalizeRequest asks the active to raise the state to the latest version.
type FinalizeRequest struct {
	Plan bool `json:"plan,omitempty"` // only check that it is possible
}

// FinalizeResult is the result of a FinalizeRequest.
type FinalizeResult struct {
	Version    int          `json:"version"`
	Already    bool         `json:"already"` // the state had this version before
	Plan       bool         `json:"plan,omitempty"`
	Converting []Conversion `json:"converting,omitempty"`
}

// FormatStatus describes the version of the state.
type FormatStatus struct {
	Version    int          `json:"version"`
	Latest     int          `json:"latest"`            // the version after replctl upgrade finalize
	Modules    []string     `json:"modules,omitempty"` // the enabled types, such as ReJSON-RL
	Converting []Conversion `json:"converting,omitempty"`
}

// Conversion is an unfinished background conversion of existing data.
type Conversion struct {
	Name    string  `json:"name"`
	Percent float64 `json:"percent"`
	Error   string  `json:"error,omitempty"` // why the last attempt failed
}
