package verifier

import (
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// recompileAfterUpgrade compiles the approved revisions that an older version refused, and activates
// the valid revisions. Otherwise an upgraded node would keep the previous revision until the
// next claim, and could serve a route without the login that the other nodes require.
//
// It waits until the log format has been raised. Until then the operator may reinstall the older version,
// which could not compile such a revision, and would have none to run.
func (v *Verifier) recompileAfterUpgrade(format uint32) error {
	if format < cluster.FormatNewest {
		return nil
	}
	record := v.Record()
	if v.recompiled || !record.refusedByOlderVersion() {
		v.recompiled = true
		return nil
	}
	err := v.recompile(record)
	if errors.Is(err, signing.ErrNotFound) { // the next claim may supply the objects, so it must not wait
		v.config.Logger.Warn("cannot compile the revisions that an older version refused; the next commit retries them", "error", err)
		err = nil
	}
	v.recompiled = err == nil
	return err
}

// refusedByOlderVersion reports whether an older version refused the newest revision of any unit.
func (r *Record) refusedByOlderVersion() bool {
	for _, unit := range r.Units {
		if unit.Invalid != nil && unit.Invalid.Format < cluster.FormatNewest {
			return true
		}
	}
	return false
}

// recompile compiles the invalid units of the accepted position again. It verifies no new commit.
func (v *Verifier) recompile(record Record) error {
	trust, err := record.Position.Trust(v.config.Objects)
	if err != nil {
		return fmt.Errorf("load the accepted trust policy: %w", err)
	}
	options := v.options(record.Rules, record.Time, nil)
	e := &Evaluation{
		From: record.Position, Verdict: &signing.Verdict{Position: record.Position}, Rules: record.Rules, Trust: trust,
		guarded: options.Guards(trust), compiled: map[contentKey]*compiled{},
	}
	if err := e.compileUnits(v.config.Objects, &record, options, v.cache(nil)); err != nil {
		return err
	}
	claim := cluster.Claim{Number: record.Accepted.Number, Index: record.Accepted.Index, Commit: record.Position.Commit}
	if err := v.activate(&record, e, claim, record.Time, false); err != nil {
		return err
	}
	return v.save(record, e.compiled)
}

// compileCache returns content that was compiled earlier, or nil.
type compileCache func(contentKey) *compiled

// cache returns a compileCache that searches the map "fresh", which holds newly compiled content, and then
// the content of the current view.
func (v *Verifier) cache(fresh map[contentKey]*compiled) compileCache {
	return func(key contentKey) *compiled {
		if result := fresh[key]; result != nil {
			return result
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.compiled[key]
	}
}

// deployment returns the compiled content of a revision, or nil if the content is not cached or is invalid.
// A deployment's volumes are not pruned if the result is nil.
func (c compileCache) deployment(name string, pin *Pin) *desired.Deployment {
	if pin == nil || name == signing.ClusterUnit {
		return nil
	}
	if result := c(pin.key(name)); result != nil && result.invalid == nil {
		return result.deployment
	}
	return nil
}
