package geo

import "math"

// inRedisOrder splits and reorders ranges so that members are found in the same order as in Redis.
// That order is unspecified, but clients see it if they use ANY or request no sorting. It
// overwrites ranges.
func (a *Area) inRedisOrder(ranges []Range) (ordered []Range) {
	ordered = make([]Range, 0, coverCells)
	rest := make([]Range, 0, coverCells)
	for _, c := range a.cells() {
		for _, r := range ranges {
			in := Range{max(r.From, c.From), min(r.To, c.To)}
			if in.From >= in.To {
				rest = append(rest, r)
				continue
			}
			ordered = append(ordered, in)
			if r.From < in.From {
				rest = append(rest, Range{r.From, in.From})
			}
			if in.To < r.To {
				rest = append(rest, Range{in.To, r.To})
			}
		}
		ranges, rest = rest, ranges[:0]
	}
	return append(ordered, ranges...)
}

// grid divides the earth into 2^step columns and as many rows.
type grid struct {
	step int
	x, y uint32 // column and row of one cell
}

func (p Point) grid(step int) grid {
	v := p.Encode() >> (2 * (steps - step))
	return grid{step, compactBits(v >> 1), compactBits(v)}
}

// neighbor returns the cell x columns and y rows away, wrapping around at the edges.
func (g grid) neighbor(x, y int) (column, row uint32) {
	last := uint32(1)<<g.step - 1
	return (g.x + uint32(x)) & last, (g.y + uint32(y)) & last
}

// edge returns where column or row i starts, in degrees.
func (g grid) edge(i uint32, limit float64) float64 {
	return -limit + float64(i)/float64(uint64(1)<<g.step)*2*limit
}

// cells returns the cells that Redis searches, in order: the center cell and its eight neighbors.
func (a *Area) cells() (list [9]Range) {
	g := a.Center.grid(a.gridPrecision())
	if g.step > 1 && !a.fitsNeighborCells(g) {
		g = a.Center.grid(g.step - 1)
	}
	for i, d := range [...][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} {
		x, y := g.neighbor(d[0], d[1])
		v, shift := spreadBits(y)|spreadBits(x)<<1, 2*(steps-g.step)
		list[i] = Range{v << shift, (v + 1) << shift}
	}
	return list
}

// halfSize returns half the height and half the width of the area.
func (a *Area) halfSize() (height, width float64) {
	if a.Box {
		return a.Height / 2, a.Width / 2
	}
	return a.Radius, a.Radius
}

// gridPrecision returns the precision of a grid whose cells are about as large as the area.
func (a *Area) gridPrecision() int {
	const halfEquator = 20037726.37
	reach := a.Radius
	if a.Box {
		reach = math.Sqrt(a.Width/2*(a.Width/2) + a.Height/2*(a.Height/2))
	}
	if reach == 0 {
		return steps
	}
	step := -1
	for ; reach < halfEquator; reach *= 2 {
		step++
	}
	for _, lat := range [...]float64{66, 80} { // cells are narrower near the poles
		if math.Abs(a.Center.Lat) > lat {
			step--
		}
	}
	return min(max(step, 1), steps)
}

// fitsNeighborCells reports whether the area fits in the center cell and its neighbors.
func (a *Area) fitsNeighborCells(g grid) bool {
	height, width := a.halfSize()
	lat := height / earthRadius * (180 / math.Pi)
	far := a.Center.Lat + math.Copysign(lat, a.Center.Lat)
	lon := width / earthRadius / math.Cos(radians(far)) * (180 / math.Pi)
	east, north := g.neighbor(1, 1)
	west, south := g.neighbor(-1, -1)
	return g.edge(north+1, MaxLat) >= a.Center.Lat+lat && g.edge(south, MaxLat) <= a.Center.Lat-lat &&
		g.edge(east+1, MaxLon) >= a.Center.Lon+lon && g.edge(west, MaxLon) <= a.Center.Lon-lon
}
