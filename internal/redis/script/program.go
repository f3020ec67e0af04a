package script

import (
	"crypto/sha1" // how clients name scripts
	"encoding/hex"
	"fmt"
	"strings"

	"repld/internal/lua"
	"repld/internal/redis/resp"
)

// Program is a compiled script.
type Program struct {
	SHA   string // 40 hex digits
	Flags Flags
	Size  Size
	main  lua.Value // a function without upvalues, so engines can share it
}

// SHA returns the hexadecimal SHA-1 by which EVALSHA identifies a script.
func SHA(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// The chunk names of scripts and libraries in error messages.
const (
	scriptChunk  = "user_script"
	libraryChunk = "user_function"
)

// clientError is an error whose text is sent to the client unchanged.
type clientError string

func (p clientError) Error() string { return string(p) }

func clientErrorf(format string, args ...any) error {
	return clientError(oneLine(fmt.Sprintf(format, args...)))
}

// Compile compiles a script, which may start with a shebang line, "#!lua flags=…".
func Compile(source []byte) (*Program, error) {
	p := &Program{SHA: SHA(source), Flags: NoShebang}
	text := string(source)
	if strings.HasPrefix(text, "#!") {
		line, _, ok := strings.Cut(text, "\n")
		if !ok {
			return nil, clientError("Invalid script shebang")
		}
		var err error
		if p.Flags, err = parseShebang(line); err != nil {
			return nil, err
		}
		text = text[len(line):] // keep the newline so that line numbers do not change
	}
	chunk, err := lua.Compile(text, scriptChunk)
	if err != nil {
		return nil, clientErrorf("Error compiling script (new function): %v", err)
	}
	p.main, p.Size = chunk.Value(), Size{int64(len(source)), chunk.Bytes()}
	return p, nil
}

// parseShebang returns the flags in a script's shebang line.
func parseShebang(line string) (flags Flags, err error) {
	words, ok := resp.SplitArgs(line)
	if !ok {
		return 0, clientError("Invalid engine in script shebang")
	}
	if words[0] != "#!lua" {
		return 0, clientErrorf("Unexpected engine in script shebang: %s", words[0])
	}
	for _, word := range words[1:] {
		names, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return 0, clientErrorf("Unknown lua shebang option: %s", word)
		}
		if names == "" {
			continue
		}
		for name := range strings.SplitSeq(names, ",") {
			f, ok := flagNamed(name)
			if !ok {
				return 0, clientErrorf("Unexpected flag in script shebang: %s", name)
			}
			flags |= f
		}
	}
	return flags, nil
}
