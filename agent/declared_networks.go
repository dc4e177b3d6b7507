package agent

import "github.com/jaco-sh/jaco/cluster/verified"

// declaredNetworks keeps the result of View.Networks, which reads every deployment, until the view
// is replaced.
type declaredNetworks struct {
	view     *verified.View
	networks verified.Networks
}

// of returns the networks of a view, or nil for a nil view. A nil receiver keeps nothing.
func (c *declaredNetworks) of(view *verified.View) verified.Networks {
	switch {
	case view == nil:
		return nil
	case c == nil:
		return view.Networks()
	case c.view != view:
		c.view, c.networks = view, view.NetworksAfter(c.view, c.networks)
	}
	return c.networks
}
