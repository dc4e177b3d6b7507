package sops

import "fmt"

// The document tree. A branch is a mapping that keeps its order, because SOPS computes the MAC in
// file order. A value is a branch, a sequence or a scalar (string, int, float64, bool, time.Time or
// nil). Comments are dropped, since the MAC does not cover them.
type (
	branch   []item
	sequence []any
	item     struct {
		key   string
		value any
	}
)

// get returns the value of a key, or nil.
func (b branch) get(key string) any {
	for _, it := range b {
		if it.key == key {
			return it.value
		}
	}
	return nil
}

// counter enforces maxNodes and maxDepth while a document is parsed.
type counter struct{ nodes int }

func (c *counter) enter(depth int) error {
	c.nodes++
	switch {
	case c.nodes > maxNodes:
		return fmt.Errorf("%w: more than the limit of %d values", ErrMalformed, maxNodes)
	case depth > maxDepth:
		return fmt.Errorf("%w: nested deeper than the limit of %d", ErrMalformed, maxDepth)
	}
	return nil
}
