package admin

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestExportIsReadWithAndWithoutPieces(t *testing.T) {
	var pieces strings.Builder
	for i, text := range []string{"RED", "IS0011"} {
		if _, err := io.WriteString(&pieceWriter{&pieces, float64(50 * i)}, text); err != nil {
			t.Fatal(err)
		}
	}
	framed := progressMagic + pieces.String()
	for body, want := range map[string][]float64{framed: {0, 50}, "REDIS0011": nil} {
		var file strings.Builder
		var got []float64
		err := copyExport(&file, strings.NewReader(body), func(p float64) { got = append(got, p) })
		if err != nil || file.String() != "REDIS0011" || !slices.Equal(got, want) {
			t.Errorf("%q: file %q, progress %v: %v", body, &file, got, err)
		}
	}
	err := copyExport(io.Discard, strings.NewReader(framed[:len(framed)-1]), func(float64) {})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a cut piece: %v", err)
	}
}
