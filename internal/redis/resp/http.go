package resp

import "strings"

// FromHTTP reports whether a command's name is the beginning of a line that every HTTP request with a body has. Whoever sees one closes the connection and executes nothing that
// follows: a web page can have a browser send such a request to a port of its host, with commands in the body. Redis does the same.
func FromHTTP(name []byte) bool {
	return strings.EqualFold(string(name), "post") || strings.EqualFold(string(name), "host:")
}
