package chaos

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// round is one fault, or two that overlap. The second starts after the first has been checked.
type round []*fault

func (r round) String() string { return strings.Join(namesOf(r), "+") }

func namesOf(list []*fault) (names []string) {
	for _, f := range list {
		names = append(names, f.name)
	}
	return names
}

// canOverlap reports whether second may start while first is active. Two network faults cannot
// overlap, because the rig heals them together.
func canOverlap(first, second *fault) bool {
	return second.canBeSecond && first != second && !first.restartsAll && (!first.network || !second.network)
}

// drawRounds returns an endless sequence of rounds. Each pass has every fault once, except that the
// faults that restart all nodes are only at the beginning of the first pass.
func drawRounds(seed uint64) iter.Seq[round] {
	return func(yield func(round) bool) {
		random := rand.New(rand.NewPCG(seed, 0))
		shuffled := func(restartsAll bool) []*fault {
			deck := slices.DeleteFunc(slices.Clone(faults), func(f *fault) bool { return f.restartsAll != restartsAll })
			random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
			return deck
		}
		for deck := shuffled(true); ; {
			if len(deck) == 0 {
				deck = shuffled(false)
			}
			r := round{deck[0]}
			deck = deck[1:]
			if i := slices.IndexFunc(deck, func(f *fault) bool { return canOverlap(r[0], f) }); i >= 0 && random.IntN(2) == 0 {
				r = append(r, deck[i])
				deck = slices.Delete(deck, i, i+1)
			}
			if !yield(r) {
				return
			}
		}
	}
}

// parseRounds parses the value of JACO_CHAOS_FAULTS.
func parseRounds(text string) ([]round, error) {
	var rounds []round
	for names := range strings.SplitSeq(text, ",") {
		var r round
		for name := range strings.SplitSeq(names, "+") {
			i := slices.IndexFunc(faults, func(f *fault) bool { return f.name == name })
			if i < 0 {
				return nil, fmt.Errorf("JACO_CHAOS_FAULTS: unknown fault %q; the faults are %s", name, strings.Join(namesOf(faults), ", "))
			}
			r = append(r, faults[i])
		}
		if len(r) > 2 || len(r) == 2 && !canOverlap(r[0], r[1]) {
			return nil, fmt.Errorf("JACO_CHAOS_FAULTS: the faults %s cannot overlap in this order; separate them with commas", r)
		}
		rounds = append(rounds, r)
	}
	return rounds, nil
}

// TestSchedule checks that the first pass has every fault once, and that a seed repeats its rounds.
func TestSchedule(t *testing.T) {
	firstPass := func(seed uint64) (names []string) {
		seen := map[*fault]bool{}
		for r := range drawRounds(seed) {
			for _, f := range r {
				if seen[f] {
					t.Fatalf("seed %d: %s repeats after %v", seed, f.name, names)
				}
				seen[f] = true
			}
			if names = append(names, r.String()); len(seen) == len(faults) {
				break
			}
		}
		return names
	}
	orders := map[string]bool{}
	for seed := range uint64(20) {
		order := strings.Join(firstPass(seed), ",")
		if again := strings.Join(firstPass(seed), ","); again != order {
			t.Errorf("seed %d gave %s and then %s", seed, order, again)
		}
		if _, err := parseRounds(order); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		if strings.Contains(order, "+") {
			orders[order] = true
		}
	}
	if len(orders) < 15 {
		t.Errorf("20 seeds gave only %d different orders with overlapping faults", len(orders))
	}
}

// Only failing-requests lasts long enough for the observer to compare every surface with the clients.
func TestShortFormHasFailingRequests(t *testing.T) {
	t.Setenv("JACO_CHAOS_FAULTS", "")
	t.Setenv("JACO_CHAOS_TIME", "")
	rounds, err := parseRounds(namedFaults(true))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(namesOf(slices.Concat(rounds...)), "failing-requests") {
		t.Errorf("the short form has only the rounds %v", rounds)
	}
}
