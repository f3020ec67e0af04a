// Package cache provides the in-memory caches of a state. [ReadCache] holds recently read rows and
// scans. [MetaCache] avoids lookups while writes are evaluated.
package cache
