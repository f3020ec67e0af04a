package json

import "repld/internal/redis/json/document"

// eachArray is eachMatch for a command of at most maxArgs arguments. reply also gets the length.
func (c *call) eachArray(maxArgs int, reply func(array document.Value, n int) error) error {
	path, err := c.openPath(maxArgs)
	if err != nil {
		return err
	}
	return c.eachMatch(path, document.Array, func(v document.Value) error { return reply(v, v.Len()) })
}

// indexArgs parses the arguments from first on, as far as they are present.
func (c *call) indexArgs(first int, indexes ...*int) error {
	for i := 0; i < len(indexes) && first+i < len(c.Args); i++ {
		n, err := c.IntArg(first + i)
		if err != nil {
			return err
		}
		*indexes[i] = int(n)
	}
	return nil
}

// fromStart converts an index that, if negative, counts from the end of n elements.
func fromStart(index, n int) int {
	if index < 0 {
		return index + n
	}
	return index
}

// nearestElement is like fromStart, but stays within an array that is not empty.
func nearestElement(index, n int) int { return max(0, min(fromStart(index, n), n-1)) }

func cmdArrAppend(c *call) error { return c.insert(func(n int) int { return n }) }

func cmdArrInsert(c *call) error {
	var index int
	if err := c.indexArgs(3, &index); err != nil {
		return err
	}
	return c.insert(func(n int) int { return fromStart(index, n) })
}

func (c *call) insert(position func(n int) int) error {
	values, err := c.preparedValues()
	if err != nil {
		return err
	}
	var elements document.Elements
	for _, value := range values {
		c.budget.Hold(len(value.Text))
		elements.Add(value)
	}
	return c.eachArray(len(c.Args), func(array document.Value, n int) error {
		switch at := position(n); {
		case at < 0 || at > n:
			return refusal("ERR index out of bounds")
		case at == n:
			array.Append(elements)
		default:
			array.Element(at).InsertBefore(elements)
		}
		return c.replyInt(n + len(values))
	})
}

func cmdArrIndex(c *call) error {
	wanted, err := c.valueArg(3)
	if err != nil {
		return err
	}
	var start, stop int
	if err := c.indexArgs(4, &start, &stop); err != nil {
		return err
	}
	return c.eachArray(6, func(array document.Value, n int) error {
		for i, element := range array.Children() {
			inRange := i >= nearestElement(start, n) && (stop == 0 || i < fromStart(stop, n))
			if inRange && document.Equal(element, wanted) {
				return c.replyInt(i)
			}
		}
		return c.replyInt(-1)
	})
}

func cmdArrPop(c *call) error {
	if len(c.Args) > 3 && c.ArgIs(2, "format") {
		return errFormat
	}
	index := -1
	if err := c.indexArgs(3, &index); err != nil {
		return err
	}
	return c.eachArray(4, func(array document.Value, n int) error {
		if n == 0 {
			return c.replyNull()
		}
		element := array.Element(nearestElement(index, n))
		c.doc.Remove(element)
		c.W.Bulk(element.Text())
		return nil
	})
}

func cmdArrTrim(c *call) error {
	var start, stop int
	if err := c.indexArgs(3, &start, &stop); err != nil {
		return err
	}
	return c.eachArray(5, func(array document.Value, n int) error {
		first, last := max(0, fromStart(start, n)), nearestElement(stop, n)
		if first >= n || first > last {
			array.Clear()
			return c.replyInt(0)
		}
		array.Trim(first, last)
		return c.replyInt(last - first + 1)
	})
}
