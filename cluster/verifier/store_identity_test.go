package verifier

import (
	"reflect"
	"testing"
	"time"
)

func TestEveryFieldIsComparedForIdentity(t *testing.T) {
	checkIdentity(t, identicalUnits)
	checkIdentity(t, identicalRecords)
	checkIdentity(t, identicalPinned)
}

// checkIdentity sets one field at a time, in two ways, and expects identical to notice both.
func checkIdentity[V any](t *testing.T, identical func(a, b *V) bool) {
	t.Helper()
	typ := reflect.TypeFor[V]()
	for i := range typ.NumField() {
		var entries [3]V
		for n := 1; n < len(entries); n++ {
			switch field := reflect.ValueOf(&entries[n]).Elem().Field(i); {
			case field.Kind() == reflect.Slice:
				field.Set(reflect.MakeSlice(field.Type(), 1, 1))
			case field.Kind() == reflect.Pointer:
				field.Set(reflect.New(field.Type().Elem()))
			case field.Kind() == reflect.Array:
				field.Index(n).SetUint(1)
			case field.Kind() == reflect.String:
				field.SetString("ab"[:n])
			case field.Kind() == reflect.Bool:
				field.SetBool(n == 1)
			default:
				field.Set(reflect.ValueOf(time.Unix(int64(n), 0)))
			}
		}
		if same := entries[1]; identical(&entries[0], &entries[1]) || identical(&entries[1], &entries[2]) || !identical(&same, &entries[1]) {
			t.Errorf("%s.%s is not compared", typ, typ.Field(i).Name)
		}
	}
}
