package resp

// SplitArgs splits a line like an inline request. It returns false if the quotes are unbalanced.
func SplitArgs(line string) ([]string, bool) {
	var r Reader
	if !r.splitInlineArgs([]byte(line)) {
		return nil, false
	}
	words := make([]string, len(r.args))
	for i, w := range r.args {
		words[i] = string(w)
	}
	return words, true
}
