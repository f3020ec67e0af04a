package commands

import "bytes"

// FeedName begins the names of the stream that the log is: see package feed.
const FeedName = "repld:log"

const errFeed = "ERR " + FeedName + " is the stream of all changes: it is read by XREAD, alone, outside of transactions and scripts. See docs/operating/change-feed.md"

// IsFeed reports whether a key names the stream that the log is.
func IsFeed(key []byte) bool {
	rest, ok := bytes.CutPrefix(key, []byte(FeedName))
	return ok && (len(rest) == 0 || rest[0] == ':' || rest[0] == '@')
}
