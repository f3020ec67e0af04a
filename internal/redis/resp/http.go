package resp

import "strings"

// LooksLikeHTTP reports whether a command name is the start of a line found in every HTTP request
// with a body. The caller must then close the connection without executing anything further, as
// Redis does. A web page can make a browser send such a request to a local port, with commands in
// the body.
func LooksLikeHTTP(name []byte) bool {
	return strings.EqualFold(string(name), "post") || strings.EqualFold(string(name), "host:")
}
