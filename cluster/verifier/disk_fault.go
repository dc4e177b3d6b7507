package verifier

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/diskstore"
)

// stepIfWritable is like step, and records a disk fault. After a fault, it verifies no claim until the
// trust store can be written again, because each attempt would repeat the work and its journal entries.
func (v *Verifier) stepIfWritable(ctx context.Context) (err error) {
	failing := v.Fault() != nil
	if record := v.Record(); failing {
		err = v.store.Save(&record)
	}
	if err == nil {
		err = v.step(ctx)
	}
	switch {
	case diskstore.IsDiskFault(err):
		if v.fault.Store(&err); !failing {
			v.config.Logger.Error("disk write failed; retrying until it succeeds", "what", "trust store", "error", err)
		}
	case failing:
		v.fault.Store(nil)
		v.config.Logger.Info("disk writes succeed again", "what", "trust store")
	}
	return err
}

// Fault returns the disk error that keeps this node from accepting commits, or nil.
func (v *Verifier) Fault() error {
	if fault := v.fault.Load(); fault != nil {
		return *fault
	}
	return nil
}
