package geo

import (
	"math"

	"repld/internal/redis/commands"
)

// polygon is a list of vertices. Its edges are straight lines in longitude and latitude.
type polygon []Point

// parsePolygon parses the arguments of BYPOLYGON, which start at i.
func parsePolygon(c *commands.Call, i int) (polygon, error) {
	n, err := c.IntArgOrFail(i, "ERR invalid number of vertices")
	if err != nil {
		return nil, err
	}
	if n < 3 || n > int64(len(c.Args)-i-1)/2 {
		return nil, c.Fail("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
	}
	vertices := make(polygon, n)
	for j := range vertices {
		if vertices[j], err = pointArg(c, i+1+2*j); err != nil {
			return nil, err
		}
	}
	return vertices, nil
}

// area returns the polygon as an Area. Its center is the mean of the vertices on the sphere.
func (vertices polygon) area() Area {
	var x, y, z float64
	for _, v := range vertices {
		lon, lat := radians(v.Lon), radians(v.Lat)
		x, y, z = x+math.Cos(lat)*math.Cos(lon), y+math.Cos(lat)*math.Sin(lon), z+math.Sin(lat)
	}
	a := Area{polygon: vertices, Box: true}
	a.Center = Point{math.Atan2(y, x) / radians(1), math.Atan2(z, math.Hypot(x, y)) / radians(1)}
	for _, v := range vertices { // measured at the equator, the box is wide enough everywhere
		a.Width = max(a.Width, 2*earthRadius*radians(math.Abs(v.Lon-a.Center.Lon)))
		a.Height = max(a.Height, 2*latDistance(v, a.Center))
	}
	return a
}

// contains reports whether a line from p to the east crosses an odd number of edges.
func (vertices polygon) contains(p Point) (inside bool) {
	for i, a := range vertices {
		b := vertices[(i+1)%len(vertices)]
		if (a.Lat > p.Lat) != (b.Lat > p.Lat) && p.Lon < a.Lon+(b.Lon-a.Lon)*(p.Lat-a.Lat)/(b.Lat-a.Lat) {
			inside = !inside
		}
	}
	return inside
}
