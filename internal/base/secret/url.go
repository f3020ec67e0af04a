package secret

import "strings"

// RedactURL replaces the password in a URL with asterisks. It also works on text that does not
// parse as a URL, because object store passwords may contain a slash.
func RedactURL(text string) string {
	scheme, rest, ok := strings.Cut(text, "://")
	user, _, with := strings.Cut(rest, ":")
	at := strings.LastIndexByte(rest, '@')
	if !ok || !with || at < len(user) {
		return text
	}
	return scheme + "://" + user + ":***" + rest[at:]
}
