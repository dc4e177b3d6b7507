package cluster

import jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"

func (w *encoder) ports(v PortState) *jacov1.PortState {
	if v == (PortState{}) {
		return nil
	}
	return &jacov1.PortState{
		Reported: v.Reported, Open: string(v.Open), Closed: string(v.Closed), Dropped: string(v.Dropped),
		Loopback: string(v.Loopback), Other: string(v.Other),
	}
}

func (r *decoder) ports(m *jacov1.PortState) PortState {
	return PortState{
		Reported: m.GetReported(), Open: PortSet(m.GetOpen()), Closed: PortSet(m.GetClosed()), Dropped: PortSet(m.GetDropped()),
		Loopback: PortSet(m.GetLoopback()), Other: PortSet(m.GetOther()),
	}
}
