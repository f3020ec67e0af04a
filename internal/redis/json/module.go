package json

import (
	"errors"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/json/document"
)

// ID is the type ReJSON-RL in version 3. repld stores it as the result of [document.Normalize].
const ID kv.ModuleID = 0x45e25238df912c00 | textVersion

// The encodings of a document in RDB files.
const (
	textVersion = 3
	cborVersion = 4 // from Redis 8.8 on
)

// Module returns the description of JSON documents for package datatypes.
func Module() *commands.Module {
	return &commands.Module{
		ID:       ID,
		Name:     "ReJSON",
		Version:  80800,
		Param:    "json-enabled",
		Files:    "*json*",
		Commands: Commands,
		Decoders: map[int]func([]byte) ([]byte, error){
			textVersion: decodeText,
			cborVersion: decodeCBOR,
		},
		Replay: replay,
	}
}

// errLongNumber concerns Valkey, which keeps all digits. Redis stores no such number.
var errLongNumber = errors.New("a number has more digits than 64 bits hold: round it in the source, or store it as a string")

func decodeText(input []byte) ([]byte, error) {
	text, err := document.Normalize(input)
	if err == nil && document.LosesDigits(input) {
		return nil, errLongNumber
	}
	return text, err
}
