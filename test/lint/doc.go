// Package lint checks the source tree and the manual: the direction of imports, the pure core, the
// rules of the test tiers, and references from documents to code.
package lint
