// Package geo implements the Redis geospatial commands. Like Redis, it encodes coordinates as
// geohashes, which keep nearby points close in sort order, and stores them as sorted set scores.
package geo

import (
	"cmp"
	"math"
	"slices"
)

// Point is a longitude and a latitude in degrees.
type Point struct{ Lon, Lat float64 }

// Limits of the coordinates that can be stored.
const (
	MaxLon = 180
	MaxLat = 85.05112878
	steps  = 26 // bits per coordinate
)

const earthRadius = 6372797.560856 // metres

// Valid reports whether p is within the limits that can be stored.
func (p Point) Valid() bool {
	return p.Lon >= -MaxLon && p.Lon <= MaxLon && p.Lat >= -MaxLat && p.Lat <= MaxLat
}

// Encode returns the geohash of p: the interleaved bits of longitude and latitude, longitude first.
func (p Point) Encode() uint64 { return p.encode(MaxLat) }

func (p Point) encode(maxLat float64) uint64 {
	lat := (p.Lat + maxLat) / (2 * maxLat) * (1 << steps)
	lon := (p.Lon + MaxLon) / (2 * MaxLon) * (1 << steps)
	return spreadBits(uint32(lat)) | spreadBits(uint32(lon))<<1
}

// Decode returns the center of the cell that a geohash identifies.
func Decode(v uint64) Point {
	middle := func(i uint32, most float64) float64 {
		low := -most + float64(i)/(1<<steps)*(2*most)
		high := -most + float64(uint64(i)+1)/(1<<steps)*(2*most)
		return min(max((low+high)/2, -most), most)
	}
	return Point{middle(compactBits(v>>1), MaxLon), middle(compactBits(v), MaxLat)}
}

// spreadBits inserts a zero bit before each bit of v.
func spreadBits(v uint32) uint64 {
	x := uint64(v)
	x = (x | x<<16) & 0x0000ffff0000ffff
	x = (x | x<<8) & 0x00ff00ff00ff00ff
	x = (x | x<<4) & 0x0f0f0f0f0f0f0f0f
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & 0x5555555555555555
}

// compactBits extracts every other bit of x. It is the inverse of spreadBits.
func compactBits(x uint64) uint32 {
	x &= 0x5555555555555555
	x = (x | x>>1) & 0x3333333333333333
	x = (x | x>>2) & 0x0f0f0f0f0f0f0f0f
	x = (x | x>>4) & 0x00ff00ff00ff00ff
	x = (x | x>>8) & 0x0000ffff0000ffff
	return uint32(x | x>>16)
}

// Hash returns the base-32 geohash string of p, as used by geohash.org.
func (p Point) Hash() string {
	const letters = "0123456789bcdefghjkmnpqrstuvwxyz"
	v := p.encode(90)
	var text [11]byte
	for i := range text {
		text[i] = letters[0]
		if shift := 2*steps - 5*(i+1); shift >= 0 {
			text[i] = letters[v>>shift&31]
		}
	}
	return string(text[:])
}

func radians(degrees float64) float64 { return degrees * (math.Pi / 180) }

// Distance returns the distance between two points in meters.
func Distance(a, b Point) float64 {
	v := math.Sin((radians(b.Lon) - radians(a.Lon)) / 2)
	if v == 0 {
		return latDistance(a, b)
	}
	lat1, lat2 := radians(a.Lat), radians(b.Lat)
	u := math.Sin((lat2 - lat1) / 2)
	return 2 * earthRadius * math.Asin(math.Sqrt(u*u+math.Cos(lat1)*math.Cos(lat2)*v*v))
}

func latDistance(a, b Point) float64 { return earthRadius * math.Abs(radians(b.Lat)-radians(a.Lat)) }

// Area is a circle or, if Box is set, a rectangle around Center. Lengths are in meters.
type Area struct {
	Center        Point
	Radius        float64
	Box           bool
	Width, Height float64
	polygon       polygon // if set, the area is this polygon, which the rectangle encloses
}

// Contains reports whether p is in the area and returns its distance from the center.
func (a *Area) Contains(p Point) (distance float64, ok bool) {
	if a.polygon != nil {
		return Distance(a.Center, p), a.polygon.contains(p)
	}
	if a.Box && (latDistance(p, a.Center) > a.Height/2 || Distance(p, Point{a.Center.Lon, p.Lat}) > a.Width/2) {
		return 0, false
	}
	const slack = 1 // in meters; more than any rounding error of Distance
	if !a.Box && latDistance(p, a.Center) > a.Radius+slack {
		return 0, false
	}
	distance = Distance(a.Center, p)
	return distance, a.Box || distance <= a.Radius
}

// Range is the geohash interval [From, To).
type Range struct{ From, To uint64 }

// coverCells is roughly how many cells cover an area. More cells include fewer points outside the
// area, but each cell costs one seek.
const coverCells = 12

// CoveringRanges returns geohash ranges that include every point of the area, in the order in which
// Redis searches them.
func (a *Area) CoveringRanges() []Range {
	height, width := a.halfSize()
	const margin = 1e-9
	latDelta := height/earthRadius*(180/math.Pi) + margin
	south, north := a.Center.Lat-latDelta, a.Center.Lat+latDelta
	lonDelta := 180.0
	if far := max(math.Abs(south), math.Abs(north)); far < 90 {
		// sin(d/2) is at least cos(far) · sin(lon/2).
		if ratio := math.Sin(min(width/(2*earthRadius), math.Pi/2)) / math.Cos(radians(far)); ratio < 1 {
			lonDelta = 2*math.Asin(ratio)*(180/math.Pi) + margin
		}
	}
	west, east := a.Center.Lon-lonDelta, a.Center.Lon+lonDelta
	spans := [][2]float64{{max(west, -MaxLon), min(east, MaxLon)}}
	if west < -MaxLon {
		spans = append(spans, [2]float64{west + 2*MaxLon, MaxLon})
	}
	if east > MaxLon {
		spans = append(spans, [2]float64{-MaxLon, east - 2*MaxLon})
	}
	cell := func(v, most float64, step int) uint64 {
		return uint64(min(max((v+most)/(2*most), 0)*float64(uint64(1)<<step), float64(uint64(1)<<step-1)))
	}
	step := steps
	for ; step > 0; step-- {
		rows := cell(north, MaxLat, step) - cell(south, MaxLat, step) + 1
		cells := uint64(0)
		for _, s := range spans {
			cells += rows * (cell(s[1], MaxLon, step) - cell(s[0], MaxLon, step) + 1)
		}
		if cells <= coverCells {
			break
		}
	}
	shift := 2 * (steps - step)
	list := make([]Range, 0, coverCells)
	for _, s := range spans {
		for x := cell(s[0], MaxLon, step); x <= cell(s[1], MaxLon, step); x++ {
			for y := cell(south, MaxLat, step); y <= cell(north, MaxLat, step); y++ {
				v := spreadBits(uint32(y)) | spreadBits(uint32(x))<<1
				list = append(list, Range{v << shift, (v + 1) << shift})
			}
		}
	}
	slices.SortFunc(list, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	joined := list[:1]
	for _, r := range list[1:] {
		if last := &joined[len(joined)-1]; r.From <= last.To {
			last.To = max(last.To, r.To)
		} else {
			joined = append(joined, r)
		}
	}
	return a.inRedisOrder(joined)
}
