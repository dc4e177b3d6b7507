package edgestate

import (
	"net/netip"
	"reflect"
	"testing"
)

// TestEqualCoversAllFields changes one field at a time, and checks that the comparison notices.
func TestEqualCoversAllFields(t *testing.T) {
	checkFields(t, sameNode)
	checkFields(t, sameNetwork)
	checkFields(t, sameService)
	checkFields(t, sameAttachment)
	checkFields(t, sameEndpoint)
}

func checkFields[T any](t *testing.T, same func(a, b *T) bool) {
	t.Helper()
	if !same(new(T), new(T)) {
		t.Errorf("two zero values of %s differ", reflect.TypeFor[T]())
	}
	for field := range reflect.TypeFor[T]().Fields() {
		changed := new(T)
		setNonZero(t, reflect.ValueOf(changed).Elem().FieldByIndex(field.Index))
		if same(new(T), changed) {
			t.Errorf("the comparison ignores %s.%s", reflect.TypeFor[T](), field.Name)
		}
	}
}

func setNonZero(t *testing.T, v reflect.Value) {
	t.Helper()
	switch {
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("10.0.0.1")))
	case v.Type() == reflect.TypeFor[netip.AddrPort]():
		v.Set(reflect.ValueOf(netip.MustParseAddrPort("10.0.0.1:1")))
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	default:
		t.Fatalf("cannot set a value of type %s", v.Type())
	}
}
