// Package cmdline builds the commands that replctl prints for the operator.
package cmdline

import (
	"regexp"
	"slices"
	"strings"
)

// Line is the words of a command.
type Line []string

// With returns a copy with further words.
func (c Line) With(words ...string) Line { return slices.Concat(c, words) }

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// String quotes the words for a POSIX shell.
func (c Line) String() string {
	words := slices.Clone(c)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
