package largevalue

// releasePages leaves the pages to the collector.
func releasePages([]byte) {}
