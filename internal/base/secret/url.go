package secret

import "strings"

// URL is a URL as it may be shown: without the password in front of its host. What cannot be parsed as a URL hides its password, too: those of cloud stores may have a slash.
func URL(text string) string {
	scheme, rest, ok := strings.Cut(text, "://")
	user, _, with := strings.Cut(rest, ":")
	at := strings.LastIndexByte(rest, '@')
	if !ok || !with || at < len(user) {
		return text
	}
	return scheme + "://" + user + ":***" + rest[at:]
}
