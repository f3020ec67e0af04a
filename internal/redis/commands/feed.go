package commands

import "bytes"

// FeedName is the key prefix of the change feed, which presents the log as a stream. See package
// feed.
const FeedName = "repld:log"

const errFeed = "ERR " + FeedName + " is the stream of all changes: it is read by XREAD, alone, outside of transactions and scripts. See docs/reference/change-feed.md"

// IsFeedKey reports whether key names the change feed.
func IsFeedKey(key []byte) bool {
	rest, ok := bytes.CutPrefix(key, []byte(FeedName))
	return ok && (len(rest) == 0 || rest[0] == ':' || rest[0] == '@')
}
