package cluster

import "fmt"

// CheckPlan returns the error that applying the plan to this state would produce, or nil. It does
// not modify the state.
func (s *Snapshot) CheckPlan(p *ApplyPlan) error {
	t := &applier{tables: s.tables.begin(), objects: s.objects, index: s.Index() + 1, proposed: s.Time(), now: s.Time()}
	return p.apply(t)
}

func (p *ApplyPlan) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	for _, e := range p.Expect {
		if err := t.expect(e); err != nil {
			return err
		}
	}
	// Services are written first, because a new replica's serial comes from its service. Services
	// are dropped after replicas are removed, because a replica must not outlive its service's
	// record.
	return firstError(
		inOrder(p.Services, t.putService),
		inOrder(p.Lose, t.loseReplica),
		inOrder(p.Blocks, t.assignBlock),
		inOrder(p.DropSlices, t.dropSlice),
		inOrder(p.Slices, t.putSlice),
		inOrder(p.Volumes, t.putVolume),
		inOrder(p.HostPaths, t.putHostPath),
		inOrder(p.Create, t.createReplica),
		inOrder(p.Checks, t.changeCheck),
		inOrder(p.Stop, t.stopReplica),
		inOrder(p.Remove, t.removeReplica),
		inOrder(p.DropService, t.dropService),
		inOrder(p.Deployments, t.putDeployment),
		inOrder(p.DropDeployments, t.dropDeployment),
	)
}

// inOrder returns a function that applies the callback to each element of the list, and stops at
// the first error.
func inOrder[T any](list []T, do func(T) error) func() error {
	return func() error {
		for _, v := range list {
			if err := do(v); err != nil {
				return err
			}
		}
		return nil
	}
}

// firstError runs steps until one fails.
func firstError(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// expect checks that a record has not changed since the plan was made.
func (t *applier) expect(e Expectation) error {
	var present uint64
	switch e.Kind {
	case ExpectReplica:
		if r := replicas().get(t.tables, e.Key); r != nil {
			present = r.ModifyIndex
		}
	case ExpectService:
		if s := services().get(t.tables, e.Key); s != nil {
			present = s.ModifyIndex
		}
	case ExpectDeployment:
		if d := deployments().get(t.tables, e.Key); d != nil {
			present = d.ModifyIndex
		}
	case ExpectNode:
		if n := nodes().get(t.tables, e.Key); n != nil {
			present = n.ModifyIndex
		}
	case ExpectMesh:
		if n := meshNodes().get(t.tables, e.Key); n != nil {
			present = n.ModifyIndex
		}
	case ExpectVolume:
		if v := volumes().get(t.tables, e.Key); v != nil {
			present = v.ModifyIndex
		}
	case ExpectHostPath:
		if h := hostPaths().get(t.tables, e.Key); h != nil {
			present = h.ModifyIndex
		}
	default:
		return fmt.Errorf("%w: expectation of kind %q", ErrInvalid, e.Kind)
	}
	if present != e.ModifyIndex {
		return fmt.Errorf("%w: %s %s is at %d, the plan was made at %d", ErrConflict, e.Kind, e.Key, present, e.ModifyIndex)
	}
	return nil
}
