package cluster

import (
	"bytes"
	"fmt"
	"slices"
)

func sealedItems() table[SealedItem] {
	return table[SealedItem]{
		in:  func(t *tables) *rows { return &t.sealedItems },
		key: func(s *SealedItem) string { return s.Name },
	}
}

func (c *PutSealed) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Items) == 0 {
		return fmt.Errorf("%w: nothing to seal", ErrInvalid)
	}
	for _, item := range c.Items {
		if err := checkName("sealed item", item.Name); err != nil {
			return err
		}
		if len(item.Recipients) == 0 || len(item.Ciphertext) == 0 {
			return fmt.Errorf("%w: sealed item %s is empty or for nobody", ErrInvalid, item.Name)
		}
		old := sealedItems().get(t.tables, item.Name)
		if old != nil && bytes.Equal(old.Ciphertext, item.Ciphertext) && slices.Equal(old.Recipients, item.Recipients) {
			continue
		}
		item.ModifyIndex = t.index
		t.changed = true
		if err := sealedItems().put(t.tables, item); err != nil {
			return err
		}
	}
	return nil
}

// forgetRecipient removes a node name from the recipients of all sealed (encrypted) items. A new
// node with that name has a different key and cannot decrypt the items. Removing the name shows
// that they need to be encrypted again.
func (t *applier) forgetRecipient(name string) error {
	for _, item := range sealedItems().list(t.tables, allRecords()) {
		if !slices.Contains(item.Recipients, name) {
			continue
		}
		item.Recipients = slices.DeleteFunc(slices.Clone(item.Recipients), func(r string) bool { return r == name })
		item.ModifyIndex = t.index
		t.changed = true
		if err := sealedItems().put(t.tables, item); err != nil {
			return err
		}
	}
	return nil
}
