package cluster

import (
	"fmt"

	"github.com/jaco-sh/jaco/signing"
)

// keptRefusals limits the size of the refusal table. Older refusals remain in the audit log.
const keptRefusals = 128

func refusals() table[Refusal] {
	return table[Refusal]{
		in:      func(t *tables) *rows { return &t.refusals },
		key:     func(r *Refusal) string { return numberKey(r.CreateIndex) },
		indexes: map[string]func(*Refusal) string{"head": func(r *Refusal) string { return r.Head.String() }},
	}
}

// lastRefusal returns the newest refusal, or nil if there is none.
func lastRefusal(tx *tables) *Refusal { return refusals().last(tx) }

func (t *applier) recordRefusal(c *RecordRefusal) error {
	if err := t.initialized(); err != nil {
		return err
	}
	r := c.Refusal
	if r.Head.IsZero() || r.Reason == "" {
		return fmt.Errorf("%w: a refusal needs a head and a reason", ErrInvalid)
	}
	for _, known := range refusals().list(t.txn, indexed("head", r.Head.String())) {
		if known.Reason == r.Reason {
			return nil
		}
	}
	r.Time, r.CreateIndex = t.now, t.index
	t.changed = true
	if err := refusals().put(t.txn, r); err != nil {
		return err
	}
	all := refusals().list(t.txn, allRecords())
	for i := range len(all) - keptRefusals {
		if err := refusals().drop(t.txn, numberKey(all[i].CreateIndex)); err != nil {
			return err
		}
	}
	return nil
}

// ReasonWrongTime is the reason for refusing a claim whose timestamp does not match the time at
// which it was made. The text is stored in journals and reports: never change it.
const ReasonWrongTime signing.Reason = "wrong-time"
