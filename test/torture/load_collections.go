package torture

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/history"
)

const (
	// Elements per collection before clients switch keys; exceeds the packed encoding.
	pageElements = 400
	largeParts   = 150 // enough elements to be stored as separate rows
)

// ownedElement is an element that its client put into a collection and may take out again.
type ownedElement struct {
	in, it string
	shape  history.Shape
}

// element adds an element to a shared collection, or removes the one that this client added last.
func (c *client) element(conn *redis.Client, to *node) history.Outcome {
	if last := c.last; last.shape.Take != "" && c.rnd.IntN(3) == 0 {
		c.last = ownedElement{}
		n, err := conn.Do(context.Background(), command(last.shape.Take, last.in, last.it)...).Int()
		out := history.OutcomeOf(err)
		if n > 0 || out != history.OK { // otherwise it was lost, which the check will report
			c.l.elements.Take(last.in, last.it, out)
		}
		return out
	}
	s := history.Shapes[c.rnd.IntN(len(history.Shapes))]
	in := fmt.Sprintf("e:%s:%s:%d", s.Name, c.l.tag, c.l.elements.Len()/(pageElements*len(history.Shapes)))
	out := c.put(conn, to, s.Put, in, in)
	if c.last = (ownedElement{}); out == history.OK {
		c.last = ownedElement{in, c.elementName(), s}
	}
	return out
}

// elementName returns a unique element for the client's current command.
func (c *client) elementName() string { return fmt.Sprintf("%d.%d", c.id, c.n) }

// put adds an element to the collection in, using a command template. It must end up in the
// collection into, where workers move finished jobs.
func (c *client) put(conn *redis.Client, to *node, words, in, into string) history.Outcome {
	call := c.l.now()
	out := history.OutcomeOf(conn.Do(context.Background(), command(words, in, c.elementName())...).Err())
	c.l.elements.Put(into, c.elementName(), to.Name, out, call, c.l.now())
	return out
}

// elementsOf reads a collection of elements.
func elementsOf(ctx context.Context, conn *redis.Client, in string) (found []string, ordered bool, err error) {
	s := history.ShapeOfKey(in)
	reply, err := conn.Do(ctx, command(s.All, in, "")...).Result()
	return s.Elements(flattenReply(reply)), s.Ordered && !history.IsDoneList(in), err
}

// operateOnCollection treats a whole collection as one register. All elements together encode the
// value, which exposes partial updates and leftovers of an older collection.
func (c *client) operateOnCollection(ctx context.Context, conn *redis.Client, s history.Shape, op *history.Op) (err error) {
	var reply any
	switch op.Kind {
	case history.Get:
		reply, err = conn.Do(ctx, command(s.All, op.Key, "")...).Result()
	case history.Del:
		reply, err = conn.Del(ctx, op.Key).Result()
	default:
		n := 1 + c.rnd.IntN(4)
		if c.rnd.IntN(4) == 0 {
			n = largeParts
		}
		args := []any{map[history.Kind]string{history.SetNX: "nx"}[op.Kind]}
		for _, part := range history.EncodeValue(op.Arg, n) {
			args = append(args, part)
		}
		reply, err = c.l.replace[s.Name].Run(ctx, conn, []string{op.Key}, args...).Result()
	}
	switch n, number := reply.(int64); {
	case number:
		op.Reply = strconv.FormatInt(n, 10)
	case op.Kind != history.Set:
		op.Reply, op.Found = history.DecodeValue(s.Elements(flattenReply(reply)))
	}
	return err
}

// command expands a command template into go-redis arguments.
func command(words, key, it string) []any {
	var args []any
	for _, w := range history.Command(words, key, it) {
		args = append(args, w)
	}
	return args
}

// flattenReply returns all strings in a reply, in order.
func flattenReply(reply any) (list []string) {
	switch v := reply.(type) {
	case string:
		return []string{v}
	case []any:
		for _, x := range v {
			list = append(list, flattenReply(x)...)
		}
	}
	return list
}
