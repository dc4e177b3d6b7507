package cluster

import "math/bits"

// Free returns the number of minimum-size slices that are free in a node's blocks.
func (p *AddressPlan) Free(node string) int {
	n := p.nodes[node]
	if n == nil {
		return 0
	}
	p.open(n)
	free := 0
	for i := range n.blocks {
		for _, word := range n.blocks[i].used {
			free += bits.OnesCount64(^word)
		}
	}
	return free
}
