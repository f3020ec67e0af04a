// Package cache provides the in-memory caches of a state. [ReadCache] holds recently read values.
// [MetaCache] and [KeyFilter] avoid Pebble lookups while writes are evaluated.
package cache
