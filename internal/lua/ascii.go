package lua

func isDigit(c byte) bool  { return c >= '0' && c <= '9' }
func isLower(c byte) bool  { return c >= 'a' && c <= 'z' }
func isUpper(c byte) bool  { return c >= 'A' && c <= 'Z' }
func isLetter(c byte) bool { return isLower(c) || isUpper(c) }
func isSpace(c byte) bool  { return c == ' ' || c >= '\t' && c <= '\r' }

func isControl(c byte) bool { return c < ' ' || c == 0x7f }
func isNewline(c byte) bool { return c == '\n' || c == '\r' }

func isDigitIn(c byte, base int) bool {
	return isDigit(c) && int(c-'0') < base || isLetter(c) && int(toLower(c)-'a')+10 < base
}

func toLower(c byte) byte {
	if isUpper(c) {
		c += 'a' - 'A'
	}
	return c
}

func toUpper(c byte) byte {
	if isLower(c) {
		c -= 'a' - 'A'
	}
	return c
}
