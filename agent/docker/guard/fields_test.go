package guard

import (
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

var requestTypes = map[reflect.Type]fieldTable{
	reflect.TypeFor[client.ContainerCreateOptions](): createFields,
	reflect.TypeFor[client.NetworkConnectOptions]():  connectFields,
	reflect.TypeFor[client.ExecCreateOptions]():      execFields,
	reflect.TypeFor[client.VolumeCreateOptions]():    volumeFields,
}

// TestEveryFieldIsClassified fails when an update of the Docker client adds or removes a field.
func TestEveryFieldIsClassified(t *testing.T) {
	for request, table := range requestTypes {
		left := maps.Clone(table)
		var visit func(prefix string, typ reflect.Type)
		visit = func(prefix string, typ reflect.Type) {
			for typ.Kind() != reflect.Struct {
				typ = typ.Elem()
			}
			for field := range typ.Fields() {
				name := prefix + field.Name
				delete(left, name)
				if table[name] == unclassified {
					t.Errorf("%s: classify the field %s in fields.go", request, name)
				}
				if table[name] == nested {
					visit(name+".", field.Type)
				}
			}
		}
		visit("", request)
		if len(left) > 0 {
			t.Errorf("%s does not have the fields %v", request, left)
		}
	}
}

// set gives the field at path a value other than its zero value.
func set(v reflect.Value, path []string) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		if len(path) > 0 {
			set(v.Elem(), path)
		}
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), min(len(path), 1), 1))
		if len(path) > 0 {
			set(v.Index(0), path)
		}
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		if len(path) > 0 {
			element := reflect.New(v.Type().Elem()).Elem()
			set(element, path)
			v.SetMapIndex(reflect.ValueOf("key"), element)
		}
	case len(path) > 0:
		set(v.FieldByName(path[0]), path[1:])
	case v.Type() == reflect.TypeFor[netip.Addr]():
		v.Set(reflect.ValueOf(netip.MustParseAddr("192.0.2.1")))
	case kind == reflect.Struct:
		set(v.Field(0), nil)
	case kind == reflect.Array:
		set(v.Index(0), nil)
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("x")
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

func TestUnusedFieldsAreRefused(t *testing.T) {
	g := &Grant{Deployment: "shop", Privileges: []string{"privileged"}}
	for typ, table := range requestTypes {
		for name, class := range table {
			if class != unused {
				continue
			}
			v := reflect.New(typ).Elem()
			set(v, strings.Split(name, "."))
			var err error
			switch request := v.Interface().(type) {
			case client.ContainerCreateOptions:
				err = g.CheckCreate(request)
			case client.NetworkConnectOptions:
				err = g.CheckConnect("jaco_shop_default", request)
			case client.ExecCreateOptions:
				err = g.CheckExec(request)
			case client.VolumeCreateOptions:
				err = g.CheckVolume(request)
			}
			if !errors.Is(err, ErrRefused) || !strings.HasSuffix(err.Error(), "the field "+name) {
				t.Errorf("%s.%s: %v", typ, name, err)
			}
		}
	}
}

func TestUnclassifiedFieldIsRefused(t *testing.T) {
	table := maps.Clone(createFields)
	delete(table, "HostConfig.ShmSize")
	if err := checkFields(table, client.ContainerCreateOptions{HostConfig: &container.HostConfig{ShmSize: 1}}); !errors.Is(err, ErrRefused) {
		t.Errorf("error %v, want a refusal", err)
	}
}
