package proof

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// withObjects returns the bundle with its object records replaced by the result of change.
func withObjects(t *testing.T, r *signedRig, change func([]bundlePart) []bundlePart) []byte {
	t.Helper()
	var objects []bundlePart
	return forge(t, r.bundle(), r.signer, func(p bundlePart) []bundlePart {
		if p.kind == bundleObject {
			objects = append(objects, p)
			return nil
		}
		if p.kind == bundleHead {
			return append(change(objects), p)
		}
		return keep(p)
	})
}

func TestBundleObjectsInAnyOrder(t *testing.T) {
	r := newSignedRig(t)
	want, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	repeated := withObjects(t, r, func(objects []bundlePart) []bundlePart {
		slices.Reverse(objects)
		return slices.Repeat(objects, 2)
	})
	var claims []BundleClaim
	options := r.options()
	options.EachClaim = func(c BundleClaim) error {
		claims = append(claims, c)
		return nil
	}
	got, err := VerifyBundle(bytes.NewReader(repeated), options)
	if err != nil || len(got.Claims) > 0 {
		t.Fatalf("report %+v, error %v", got, err)
	}
	got.Claims = claims
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}

	altered := withObjects(t, r, func(objects []bundlePart) []bundlePart {
		again := objects[0]
		again.body = append(slices.Clone(again.body), 'x')
		return append(objects, again)
	})
	_, err = VerifyBundle(bytes.NewReader(altered), r.options())
	if _, failed := errors.AsType[*VerificationError](err); !failed {
		t.Errorf("a repeated object with other content: %v", err)
	}
}
