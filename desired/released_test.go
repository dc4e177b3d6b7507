package desired

import (
	"slices"
	"testing"
	"time"
)

func TestNextReleased(t *testing.T) {
	now := time.Unix(0, 0)
	shop, flood := &Deployment{Name: "shop", Routes: []Route{{Listen: 5432}}}, &Deployment{Name: "flood"}
	for port := range uint16(maxReleased) {
		flood.Routes = append(flood.Routes, Route{Listen: 20000 + port})
	}
	hasShop := func(list []Released) bool {
		return slices.ContainsFunc(list, func(r Released) bool { return r.Owner == "shop" })
	}
	list := NextReleased(nil, []*Deployment{flood, shop, nil}, nil, now)
	if len(list) != maxReleased || !hasShop(list) {
		t.Errorf("the list has %d entries, and one of shop: %v", len(list), hasShop(list))
	}
	if hasShop(NextReleased(list, nil, []*Deployment{shop}, now)) {
		t.Error("a port that is in use again is still listed")
	}
	if later := NextReleased(list, nil, nil, now.Add(releasedFor+time.Second)); len(later) > 0 {
		t.Errorf("%d entries have not expired", len(later))
	}
}
