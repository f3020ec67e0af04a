package history

import (
	"fmt"
	"strings"
)

// Shape describes a collection type with command templates that add, remove and list elements. KEY
// and IT are placeholders for the key and the element.
type Shape struct {
	Name           string
	Put, Take, All string
	Ordered        bool // All returns elements in insertion order
}

// Shapes lists the collection types. A stream entry stores its element as the name of its only
// field, and has no Take because removal needs the entry's ID. Bitmaps and HyperLogLogs are
// omitted: they are strings and cannot list their elements.
var Shapes = [...]Shape{
	{Name: "hash", Put: "HSET KEY IT 1", Take: "HDEL KEY IT", All: "HKEYS KEY"},
	{Name: "set", Put: "SADD KEY IT", Take: "SREM KEY IT", All: "SMEMBERS KEY"},
	{Name: "zset", Put: "ZADD KEY 1 IT", Take: "ZREM KEY IT", All: "ZRANGE KEY 0 -1"},
	{Name: "list", Put: "RPUSH KEY IT", Take: "LREM KEY 1 IT", All: "LRANGE KEY 0 -1", Ordered: true},
	{Name: "stream", Put: "XADD KEY * IT 1", All: "XRANGE KEY - +", Ordered: true},
	{Name: "geo", Put: "GEOADD KEY 13.4 52.5 IT", Take: "ZREM KEY IT", All: "GEOSEARCH KEY FROMLONLAT 13.4 52.5 BYRADIUS 1 km"},
}

// ShapeOf returns the shape with the given name.
func ShapeOf(name string) Shape {
	for _, s := range Shapes {
		if s.Name == name {
			return s
		}
	}
	panic("history: no shape " + name)
}

// Command expands a command template with a key and an element.
func Command(template, key, elem string) []string {
	args := strings.Fields(template)
	for i, w := range args {
		switch w {
		case "KEY":
			args[i] = key
		case "IT":
			args[i] = elem
		}
	}
	return args
}

// Elements extracts the elements from the flattened reply to All.
func (s Shape) Elements(texts []string) []string {
	if s.Name != "stream" {
		return texts
	}
	var list []string
	for i := 1; i < len(texts); i += 3 { // id, element, 1
		list = append(list, texts[i])
	}
	return list
}

// lua converts a command template to a redis.call, with a Lua expression for the element.
func lua(words, it string) string {
	args := strings.Fields(words)
	for i, w := range args {
		switch w {
		case "KEY":
			args[i] = "KEYS[1]"
		case "IT":
			args[i] = it
		default:
			args[i] = "'" + w + "'"
		}
	}
	return "redis.call(" + strings.Join(args, ", ") + ")"
}

// Replace returns a script that replaces a key's elements with ARGV[2] onward and returns the old
// ones. If ARGV[1] is "nx", it leaves a non-empty key unchanged and returns 0 or 1.
func (s Shape) Replace() string {
	return fmt.Sprintf(`local had = %s
if ARGV[1] == 'nx' and #had > 0 then return 0 end
redis.call('DEL', KEYS[1])
for i = 2, #ARGV do %s end
if ARGV[1] == 'nx' then return 1 end
return had`, lua(s.All, ""), lua(s.Put, "ARGV[i]"))
}

// Grow returns a script that makes a key hold the first ARGV[1] of the remaining arguments. It adds
// missing elements one by one, and starts over if the key has too many.
func (s Shape) Grow() string {
	return fmt.Sprintf(`local n, all = #%s, tonumber(ARGV[1])
if n > all then redis.call('DEL', KEYS[1]) n = 0 end
for i = n + 1, all do %s end
return all`, lua(s.All, ""), lua(s.Put, "ARGV[i + 1]"))
}

// EncodeValue encodes a value as the n elements of a collection.
func EncodeValue(value string, n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("%d/%d/%s", i, n, value)
	}
	return list
}

// DecodeValue is the inverse of EncodeValue; found is false if there are no elements. An incomplete
// or mixed collection decodes to a value that no client wrote.
func DecodeValue(elements []string) (value string, found bool) {
	seen := map[string]bool{}
	for _, e := range elements {
		i, rest, _ := strings.Cut(e, "/")
		n, v, _ := strings.Cut(rest, "/")
		if n != fmt.Sprint(len(elements)) || value != "" && v != value || seen[i] {
			return fmt.Sprintf("torn: %d elements, %q among them", len(elements), e), true
		}
		value, seen[i] = v, true
	}
	return value, len(elements) > 0
}
