package month

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// step is one event of the month.
type step struct {
	name  string
	run   func(*month)
	after after
}

// after lists the names of a step's prerequisites.
type after []string

func (s step) String() string { return s.name }

func indexOf(list []step, name string) int {
	return slices.IndexFunc(list, func(s step) bool { return s.name == name })
}

// orderSteps shuffles the steps, and keeps each step after its prerequisites. leaveStep comes last.
// If wanted is not empty, it returns only the named steps and their prerequisites.
func orderSteps(all []step, wanted []string, seed uint64) ([]step, error) {
	if len(wanted) == 0 {
		for _, s := range all {
			wanted = append(wanted, s.name)
		}
	}
	var order []step
	// A prerequisite must be listed before its step, which rules out cycles.
	var add func(name string, among []step) error
	add = func(name string, among []step) error {
		i := indexOf(among, name)
		if i < 0 {
			return fmt.Errorf("step %q is not among %v", name, among)
		}
		for _, prerequisite := range among[i].after {
			if err := add(prerequisite, among[:i]); err != nil {
				return err
			}
		}
		if indexOf(order, name) < 0 {
			order = append(order, among[i])
		}
		return nil
	}
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(wanted)) {
		if err := add(wanted[i], all); err != nil {
			return nil, err
		}
	}
	if i := indexOf(order, leaveStep); i >= 0 {
		order = slices.Concat(order[:i], order[i+1:], order[i:i+1])
	}
	return order, nil
}

// TestOrder checks that each order has every step after its prerequisites, and that a seed repeats its order.
func TestOrder(t *testing.T) {
	const seeds = 20
	must, orders := rig.Must[[]step](t), map[string]bool{}
	for seed := range uint64(seeds) {
		order := must(orderSteps(steps, nil, seed))
		if again := must(orderSteps(steps, nil, seed)); len(order) != len(steps) || fmt.Sprint(again) != fmt.Sprint(order) {
			t.Errorf("seed %d gave %v and then %v, want the same %d steps", seed, order, again, len(steps))
		}
		if last := order[len(order)-1]; last.name != leaveStep {
			t.Errorf("seed %d ends with %s, want %s", seed, last, leaveStep)
		}
		for i, s := range order {
			for _, prerequisite := range s.after {
				if indexOf(order[:i], prerequisite) < 0 {
					t.Errorf("seed %d runs %s before %s", seed, s, prerequisite)
				}
			}
		}
		orders[fmt.Sprint(order)] = true
	}
	if len(orders) != seeds {
		t.Errorf("%d seeds gave only %d orders", seeds, len(orders))
	}
}
