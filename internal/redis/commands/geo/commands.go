package geo

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"repld/internal/collection"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/zset"
)

// Commands returns the geospatial commands. A location is a member of a sorted set whose score
// encodes its coordinates.
func Commands() []*commands.Command {
	read := func(name string, arity int, since, doc string, do func(*commands.Call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: since, Doc: doc, Do: do}
	}
	radius := func(name string, arity int, from, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: commands.Write | commands.DenyOOM | commands.MovableKeys, Keys: commands.Key1, Since: "3.2.0", Doc: doc, Do: cmdGeoSearch,
			Specs: "RO access|OW update @STORE:0:" + from + "|OW update @STOREDIST:0:" + from}
	}
	return commands.WithDocGroup("geo", []*commands.Command{
		{Name: "geoadd", Arity: -5, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW update", Since: "3.2.0", Doc: "Adds members to a geospatial index or updates their coordinates.", Do: cmdGeoAdd},
		read("geodist", -4, "3.2.0", "Returns the distance between two members.", cmdGeoDist),
		read("geohash", -2, "3.2.0", "Returns the geohash strings of members.", cmdGeoHash),
		read("geopos", -2, "3.2.0", "Returns the longitudes and latitudes of members.", cmdGeoPos),
		read("geosearch", -7, "6.2.0", "Returns the members within a circle or a box.", cmdGeoSearch),
		{Name: "geosearchstore", Arity: -8, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeyPair, Specs: "OW update|RO access", Since: "6.2.0", Doc: "Stores the members within a circle or a box.", Do: cmdGeoSearch},
		radius("georadius", -6, "6", "Returns or stores the members within a radius of a point."),
		radius("georadiusbymember", -5, "5", "Returns or stores the members within a radius of a member."),
		read("georadius_ro", -6, "3.2.10", "Returns the members within a radius of a point.", cmdGeoSearch),
		read("georadiusbymember_ro", -5, "3.2.10", "Returns the members within a radius of a member.", cmdGeoSearch),
	})
}

// pointArg parses arguments i and i+1 as longitude and latitude.
func pointArg(c *commands.Call, i int) (p Point, err error) {
	if p.Lon, err = zset.ScoreArg(c, i); err == nil {
		p.Lat, err = zset.ScoreArg(c, i+1)
	}
	if err == nil && !p.Valid() {
		text := strings.ToLower(fmt.Sprintf("invalid longitude,latitude pair %f,%f", p.Lon, p.Lat))
		err = c.Fail("ERR " + strings.ReplaceAll(text, "+", ""))
	}
	return p, err
}

// unitArg parses argument i as a unit of length and returns its size in meters.
func unitArg(c *commands.Call, i int) (float64, error) {
	switch c.LowerArg(i) {
	case "m":
		return 1, nil
	case "km":
		return 1000, nil
	case "ft":
		return 0.3048, nil
	case "mi":
		return 1609.34, nil
	}
	return 0, c.Fail("ERR unsupported unit provided. please use M, KM, FT, MI")
}

// lengthArg parses argument i as a non-negative number.
func lengthArg(c *commands.Call, i int, wrong, negative string) (float64, error) {
	v, ok := zset.ParseScore(c.Args[i])
	switch {
	case !ok:
		return 0, c.Fail(wrong)
	case v < 0:
		return 0, c.Fail(negative)
	}
	return v, nil
}

func cmdGeoAdd(c *commands.Call) error {
	first, nx, xx := 2, false, false
	for ; first < len(c.Args) && (c.ArgIs(first, "nx") || c.ArgIs(first, "xx") || c.ArgIs(first, "ch")); first++ {
		nx, xx = nx || c.ArgIs(first, "nx"), xx || c.ArgIs(first, "xx")
	}
	if (len(c.Args)-first)%3 != 0 || nx && xx {
		return c.Fail(commands.SyntaxError)
	}
	args := slices.Clone(c.Args[:first])
	for i := first; i < len(c.Args); i += 3 {
		p, err := pointArg(c, i)
		if err != nil {
			return err
		}
		args = append(args, strconv.AppendUint(nil, p.Encode(), 10), c.Args[i+2])
	}
	c.Args = args
	return zset.CmdZAdd(c)
}

// pointOf returns the coordinates of a member.
func pointOf(z *collection.ZSet, member []byte) (p Point, ok bool, err error) {
	if z.Len() == 0 {
		return p, false, nil
	}
	score, ok, err := z.Score(member)
	return Decode(uint64(score)), ok, err
}

func replyDistance(c *commands.Call, metres float64) {
	c.W.BulkString(strconv.FormatFloat(metres, 'f', 4, 64))
}

func replyPoint(c *commands.Call, p Point) {
	c.W.Array(2)
	for _, v := range [...]float64{p.Lon, p.Lat} {
		c.W.DoubleText(commands.HumanFloat(v))
	}
}

func cmdGeoDist(c *commands.Call) error {
	unit := 1.0
	var err error
	if len(c.Args) == 5 {
		if unit, err = unitArg(c, 4); err != nil {
			return err
		}
	} else if len(c.Args) > 5 {
		return c.Fail(commands.SyntaxError)
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	a, ok1, err := pointOf(z, c.Args[2])
	if err != nil {
		return err
	}
	b, ok2, err := pointOf(z, c.Args[3])
	if err != nil {
		return err
	}
	if !ok1 || !ok2 {
		c.W.Null()
		return nil
	}
	replyDistance(c, Distance(a, b)/unit)
	return nil
}

// eachMemberPoint writes an array reply by calling answer or missing for each member argument.
func eachMemberPoint(c *commands.Call, answer func(p Point), missing func()) error {
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	c.W.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		p, ok, err := pointOf(z, member)
		if err != nil {
			return err
		}
		if ok {
			answer(p)
		} else {
			missing()
		}
	}
	return nil
}

func cmdGeoHash(c *commands.Call) error {
	return eachMemberPoint(c, func(p Point) { c.W.BulkString(p.Hash()) }, c.W.Null)
}

func cmdGeoPos(c *commands.Call) error {
	return eachMemberPoint(c, func(p Point) { replyPoint(c, p) }, c.W.NullArray)
}

// geoSearch holds the parsed arguments of GEOSEARCH, GEORADIUS and their variants.
type geoSearch struct {
	area               Area
	unit               float64
	order              int // 1: nearest first, -1: farthest first
	count              int64
	any                bool
	dist, hash, coords bool
	store              []byte
	storeDist          bool
	from, by           byte // from is 'm' (member) or 'p' (point); by is 'r' (radius) or 'b' (box)
	first              int  // index of the first option
	search, keyMissing bool
}

// centerOnMember sets the center of the search to the location of a member.
func centerOnMember(c *commands.Call, o *geoSearch, z *collection.ZSet, member []byte) error {
	if o.from = 'm'; o.keyMissing {
		return nil
	}
	p, ok, err := pointOf(z, member)
	if err == nil && !ok {
		err = c.Fail("ERR could not decode requested zset member")
	}
	o.area.Center = p
	return err
}

func parseRadius(c *commands.Call, o *geoSearch, i int) (err error) {
	o.by = 'r'
	if o.area.Radius, err = lengthArg(c, i, "ERR need numeric radius", "ERR radius cannot be negative"); err == nil {
		o.unit, err = unitArg(c, i+1)
	}
	o.area.Radius *= o.unit
	o.area.Box = false
	return err
}

func parseBox(c *commands.Call, o *geoSearch, i int) (err error) {
	const negative = "ERR height or width cannot be negative"
	o.by = 'b'
	width, ok1 := zset.ParseScore(c.Args[i])
	height, ok2 := zset.ParseScore(c.Args[i+1])
	switch {
	case !ok1:
		return c.Fail("ERR need numeric width")
	case !ok2:
		return c.Fail("ERR need numeric height")
	case width < 0 || height < 0:
		return c.Fail(negative)
	}
	o.unit, err = unitArg(c, i+2)
	o.area.Box, o.area.Width, o.area.Height = true, width*o.unit, height*o.unit
	return err
}

// parsePositionalArgs parses the arguments that precede the options.
func parsePositionalArgs(c *commands.Call, z *collection.ZSet) (o geoSearch, err error) {
	o.unit, o.keyMissing = 1, z.Len() == 0
	switch c.Cmd.Name {
	case "geosearch":
		o.search, o.first = true, 2
	case "geosearchstore":
		o.search, o.first, o.store = true, 3, c.Args[1]
	case "georadius", "georadius_ro":
		o.first = 6
		if o.area.Center, err = pointArg(c, 2); err == nil {
			err = parseRadius(c, &o, 4)
		}
	default:
		o.first = 5
		if !o.keyMissing {
			if err = centerOnMember(c, &o, z, c.Args[2]); err == nil {
				err = parseRadius(c, &o, 3)
			}
		}
	}
	return o, err
}

func parseSearchOptions(c *commands.Call, o *geoSearch, z *collection.ZSet) (err error) {
	stores := c.Cmd.Name == "georadius" || c.Cmd.Name == "georadiusbymember"
	for i := o.first; i < len(c.Args) && err == nil; i++ {
		left := len(c.Args) - i - 1
		shape := o.search && o.area.polygon == nil // a center or a shape may follow
		switch {
		case c.ArgIs(i, "withdist"):
			o.dist = true
		case c.ArgIs(i, "withhash"):
			o.hash = true
		case c.ArgIs(i, "withcoord"):
			o.coords = true
		case c.ArgIs(i, "any"):
			o.any = true
		case c.ArgIs(i, "asc"):
			o.order = 1
		case c.ArgIs(i, "desc"):
			o.order = -1
		case c.ArgIs(i, "count") && left > 0:
			i++
			if o.count, err = c.IntArg(i); err == nil && o.count <= 0 {
				err = c.Fail("ERR COUNT must be > 0")
			}
		case stores && (c.ArgIs(i, "store") || c.ArgIs(i, "storedist")) && left > 0:
			o.storeDist = c.ArgIs(i, "storedist")
			i++
			o.store = c.Args[i]
		case shape && o.from != 'p' && c.ArgIs(i, "frommember") && left > 0:
			i++
			err = centerOnMember(c, o, z, c.Args[i])
		case shape && o.from != 'm' && c.ArgIs(i, "fromlonlat") && left > 1:
			o.from = 'p'
			o.area.Center, err = pointArg(c, i+1)
			i += 2
		case shape && o.by != 'b' && c.ArgIs(i, "byradius") && left > 1:
			err = parseRadius(c, o, i+1)
			i += 2
		case shape && o.by != 'r' && c.ArgIs(i, "bybox") && left > 2:
			err = parseBox(c, o, i+1)
			i += 3
		case shape && o.from == 0 && o.by == 0 && c.ArgIs(i, "bypolygon") && left > 2:
			var vertices polygon
			vertices, err = parsePolygon(c, i+1)
			o.area, o.from, o.by = vertices.area(), 'p', 'b'
			i += 1 + 2*len(vertices)
		case c.Cmd.Name == "geosearchstore" && c.ArgIs(i, "storedist"):
			o.storeDist = true
		default:
			err = c.Fail(commands.SyntaxError)
		}
	}
	name := commands.CString(c.Args[0])
	switch {
	case err != nil:
	case o.store != nil && (o.dist || o.hash || o.coords):
		what := "STORE option in GEORADIUS"
		if o.search {
			what = "GEOSEARCHSTORE"
		}
		err = c.Fail("ERR " + what + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	case o.search && o.from == 0:
		err = c.Fail("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name)
	case o.search && o.by == 0:
		err = c.Fail("ERR exactly one of BYRADIUS and BYBOX can be specified for " + name)
	case o.any && o.count == 0:
		err = c.Fail("ERR the ANY argument requires COUNT argument")
	}
	if o.count > 0 && o.order == 0 && !o.any {
		o.order = 1
	}
	return err
}

// match is a member inside the search area.
type match struct {
	collection.ScoredMember
	distance float64
}

// cmdGeoSearch implements GEOSEARCH, GEOSEARCHSTORE, GEORADIUS, GEORADIUSBYMEMBER and their
// read-only variants.
func cmdGeoSearch(c *commands.Call) error {
	r, err := commands.Precompute(c, search)
	if err != nil || c.W.Overflow() {
		return err
	}
	if r.store != nil {
		c.W.Int(int64(r.stored.Len()))
		return r.stored.Store(c.Txn, r.store)
	}
	c.W.Array(len(r.matches))
	for i := range r.matches {
		replyMatch(c, &r.geoSearch, &r.matches[i])
	}
	return nil
}

type searchResult struct {
	geoSearch
	matches []match
	stored  collection.ZSetContents // if the command stores the matches
}

func search(c *commands.Call) (r searchResult, err error) {
	source := 1
	if c.Cmd.Name == "geosearchstore" {
		source = 2
	}
	z, err := c.OpenZSet(c.Args[source])
	if err != nil {
		return r, err
	}
	if r.geoSearch, err = parsePositionalArgs(c, z); err != nil {
		return r, err
	}
	if err := parseSearchOptions(c, &r.geoSearch, z); err != nil || z.Len() == 0 {
		return r, err
	}
	if r.matches, err = r.find(c, z); err != nil {
		return r, err
	}
	if r.order != 0 {
		slices.SortStableFunc(r.matches, func(a, b match) int { return r.order * cmp.Compare(a.distance, b.distance) })
	}
	if r.count > 0 && int64(len(r.matches)) > r.count {
		r.matches = r.matches[:r.count]
	}
	if r.store != nil {
		r.stored = r.contentsOf(r.matches)
	}
	return r, nil
}

func (o *geoSearch) find(c *commands.Call, z *collection.ZSet) (list []match, err error) {
	list = make([]match, 0, 32)
	enough := false
	for _, r := range o.area.CoveringRanges() {
		err = z.EachBetween(collection.BoundBefore(float64(r.From), nil), collection.BoundBefore(float64(r.To), nil), false, func(e collection.ScoredMember) bool {
			p := Decode(uint64(e.Score))
			if distance, ok := o.area.Contains(p); ok {
				if !c.MayKeep(e.Member) {
					return false
				}
				list = append(list, match{collection.ScoredMember{Member: slices.Clone(e.Member), Score: e.Score}, distance})
			}
			enough = o.any && int64(len(list)) == o.count
			return !enough
		})
		if err != nil || enough {
			break
		}
	}
	return list, err
}

func replyMatch(c *commands.Call, o *geoSearch, f *match) {
	parts := 1
	for _, with := range [...]bool{o.dist, o.hash, o.coords} {
		if with {
			parts++
		}
	}
	if parts > 1 {
		c.W.Array(parts)
	}
	c.W.Bulk(f.Member)
	if o.dist {
		replyDistance(c, f.distance/o.unit)
	}
	if o.hash {
		c.W.Int(int64(f.Score))
	}
	if o.coords {
		replyPoint(c, Decode(uint64(f.Score)))
	}
}

func (o *geoSearch) contentsOf(list []match) collection.ZSetContents {
	scored := make([]collection.ScoredMember, len(list))
	for i, f := range list {
		if scored[i] = f.ScoredMember; o.storeDist {
			scored[i].Score = f.distance / o.unit
		}
	}
	return collection.NewZSetContents(scored)
}
