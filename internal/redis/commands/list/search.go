package list

import (
	"bytes"
	"cmp"
	"slices"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// search opens the list at argument 1, and returns the positions of the element in argument 3, in
// list order. It finds the first count of them, the last ones if count is negative, or all for 0.
func search(c *commands.Call, count int64) (*collection.List, []collection.ListPos, error) {
	var opened *collection.List // nil if the positions were precomputed
	positions, err := commands.Precompute(c, func(reader *commands.Call) ([]collection.ListPos, error) {
		l, err := reader.OpenList(reader.Args[1])
		if err != nil {
			return nil, err
		}
		opened = l
		return findPositions(reader, l, count)
	})
	if err == nil && opened == nil {
		opened, err = c.OpenList(c.Args[1])
	}
	return opened, positions, err
}

func findPositions(c *commands.Call, l *collection.List, count int64) (positions []collection.ListPos, err error) {
	reverse, from := count < 0, 0
	if reverse {
		count, from = -count, l.Len()-1
	}
	var refused error
	err = l.Each(from, reverse, func(p collection.ListPos, element []byte) bool {
		if bytes.Equal(element, c.Args[3]) {
			positions = append(positions, p.Clone())
			refused = c.Reserve(positionBytes)
		}
		return refused == nil && (count == 0 || int64(len(positions)) < count)
	})
	if reverse {
		slices.Reverse(positions)
	}
	return positions, cmp.Or(refused, err)
}

// positionBytes is the memory of a copied [collection.ListPos].
const positionBytes = 64

func cmdLRem(c *commands.Call) error {
	count, err := c.IntArg(2)
	if err != nil {
		return err
	}
	l, positions, err := search(c, count)
	if err != nil {
		return err
	}
	c.W.Int(int64(len(positions)))
	if err := l.Remove(positions); err != nil || len(positions) == 0 {
		return err
	}
	return l.Save()
}

func cmdLInsert(c *commands.Call) error {
	before := c.ArgIs(2, "before")
	if !before && !c.ArgIs(2, "after") {
		return c.Fail(commands.SyntaxError)
	}
	l, pivot, err := search(c, 1)
	switch {
	case err != nil:
		return err
	case l.Len() == 0:
		c.W.Int(0)
		return nil
	case len(pivot) == 0:
		c.W.Int(-1)
		return nil
	}
	if err := l.Insert(pivot[0].Clone(), c.Args[4], before); err != nil {
		return err
	}
	c.W.Int(int64(l.Len()))
	return l.Save()
}
