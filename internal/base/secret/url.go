package secret

import (
	"regexp"
	"strings"
)

// azureSecret matches the signature of a SAS, and a key in a connection string or a parameter.
var azureSecret = regexp.MustCompile(`(?i)((?:[?&;#=]|%26|%3F)sig(?:=|%3D)|(?:Account|_)Key=)[^&;]+`)

// RedactURL replaces the password or signature in a URL with asterisks. It also works on text that
// does not parse as a URL, because object store passwords may contain a slash.
func RedactURL(text string) string {
	text = azureSecret.ReplaceAllString(text, "$1***")
	scheme, rest, ok := strings.Cut(text, "://")
	user, _, with := strings.Cut(rest, ":")
	at := strings.LastIndexByte(rest, '@')
	if !ok || !with || at < len(user) {
		return text
	}
	return scheme + "://" + user + ":***" + rest[at:]
}
