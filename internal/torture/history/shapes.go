package history

import (
	"fmt"
	"strings"
)

// Shape is a type of collection, as far as tests that draw all types have to know it: the words of the commands that put an element in, take it out and show all there are. KEY and IT stand for
// the key and the element.
type Shape struct {
	Name           string
	Put, Take, All string
	Ordered        bool // All shows them in the order in which they were put in
}

// Shapes are all of them. An entry of a stream has its element as the name of its one field; what takes it out has to know its id. Bitmaps and HyperLogLogs are strings, and
// cannot show their elements.
var Shapes = [...]Shape{
	{Name: "hash", Put: "HSET KEY IT 1", Take: "HDEL KEY IT", All: "HKEYS KEY"},
	{Name: "set", Put: "SADD KEY IT", Take: "SREM KEY IT", All: "SMEMBERS KEY"},
	{Name: "zset", Put: "ZADD KEY 1 IT", Take: "ZREM KEY IT", All: "ZRANGE KEY 0 -1"},
	{Name: "list", Put: "RPUSH KEY IT", Take: "LREM KEY 1 IT", All: "LRANGE KEY 0 -1", Ordered: true},
	{Name: "stream", Put: "XADD KEY * IT 1", All: "XRANGE KEY - +", Ordered: true},
	{Name: "geo", Put: "GEOADD KEY 13.4 52.5 IT", Take: "ZREM KEY IT", All: "GEOSEARCH KEY FROMLONLAT 13.4 52.5 BYRADIUS 1 km"},
}

// ShapeOf is the one with that name.
func ShapeOf(name string) Shape {
	for _, s := range Shapes {
		if s.Name == name {
			return s
		}
	}
	panic("history: no shape " + name)
}

// Command is a command in words with its key and its element.
func Command(words, key, it string) []string {
	args := strings.Fields(words)
	for i, w := range args {
		switch w {
		case "KEY":
			args[i] = key
		case "IT":
			args[i] = it
		}
	}
	return args
}

// Elements are those that the reply to All shows, given as all of its texts one after the other.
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

// lua is a command in words as a script calls it, with an element by name.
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

// Replace is a script that makes a key hold just the elements ARGV[2] and on, and returns what it held. With nx as ARGV[1] it leaves a key that holds anything, and returns 0 or 1.
func (s Shape) Replace() string {
	return fmt.Sprintf(`local had = %s
if ARGV[1] == 'nx' and #had > 0 then return 0 end
redis.call('DEL', KEYS[1])
for i = 2, #ARGV do %s end
if ARGV[1] == 'nx' then return 1 end
return had`, lua(s.All, ""), lua(s.Put, "ARGV[i]"))
}

// Grow is a script that makes a key hold just as many of its arguments as ARGV[1] says, the first ones, and adds what is missing one by one. It begins anew if there are more.
func (s Shape) Grow() string {
	return fmt.Sprintf(`local n, all = #%s, tonumber(ARGV[1])
if n > all then redis.call('DEL', KEYS[1]) n = 0 end
for i = n + 1, all do %s end
return all`, lua(s.All, ""), lua(s.Put, "ARGV[i + 1]"))
}

// Parts are the n elements that stand for a value, as the content of a whole collection.
func Parts(value string, n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("%d/%d/%s", i, n, value)
	}
	return list
}

// Whole is the value that these elements stand for; found is false if there are none. A collection of which a part is missing, or that holds parts of two values, has none that anybody wrote.
func Whole(elements []string) (value string, found bool) {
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
