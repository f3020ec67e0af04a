package geo

import (
	"math"
	"math/rand/v2"
	"testing"
)

// TestCover checks that every point of an area falls in one of its covering ranges, anywhere on
// earth.
func TestCover(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	place := func() Point { return Point{rng.Float64()*360 - 180, rng.Float64()*2*MaxLat - MaxLat} }
	inside := 0
	for range 3000 {
		size := math.Exp(rng.Float64() * 17) // up to 24,000 km
		a := Area{Center: place(), Radius: size}
		if rng.IntN(2) == 0 {
			a = Area{Center: place(), Box: true, Width: size, Height: math.Exp(rng.Float64() * 17)}
		}
		ranges := a.CoveringRanges()
		for range 200 {
			p := place()
			if rng.IntN(2) == 0 { // near the center
				scale := size / 50000
				p = Point{a.Center.Lon + rng.NormFloat64()*scale, a.Center.Lat + rng.NormFloat64()*scale}
				if !p.Valid() {
					continue
				}
			}
			v := p.Encode()
			p = Decode(v) // the coordinates as stored
			if _, ok := a.Contains(p); !ok {
				continue
			}
			inside++
			covered := false
			for _, r := range ranges {
				covered = covered || v >= r.From && v < r.To
			}
			if !covered {
				t.Fatalf("%v is in %+v, and not in its ranges", p, a)
			}
		}
	}
	if inside < 10000 {
		t.Errorf("only %d places were in an area", inside)
	}
}
