package json

import (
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
			textVersion: document.Normalize,
			cborVersion: decodeCBOR,
		},
		Replay: replay,
	}
}
