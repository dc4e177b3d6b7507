package signing

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"
)

// runTagRepo returns a rooted repository with its policy, its tip and the tree of shop. Any person
// may approve shop, except images.env, which needs ci.
func runTagRepo(tb testing.TB) (r *testRepo, trust *Trust, tip, folder Hash) {
	r, from := rooted(tb)
	trust, err := LoadTrust(r, from.Commit)
	if err != nil {
		tb.Fatal(err)
	}
	return r, trust, from.Commit, from.Units["shop"].Tree
}

// readRequest decodes a request tag, and fails unless it is well-formed.
func readRequest(data []byte) (*RequestTag, error) {
	r, err := DecodeRequestTag(data)
	if err != nil {
		return nil, err
	}
	return r, r.Malformed
}

// TestSignedRun checks that a run needs one signature by an approver of the compose file, even
// though a change to shop needs two.
func TestSignedRun(t *testing.T) {
	r, trust, tip, folder := runTagRepo(t)
	const name = "run/shop/report/2026-12-21"
	good := r.tagData("bob", name, tip, "why")
	for _, tt := range []struct {
		what string
		data []byte
		want string // part of the error, or "" if bob's request is accepted
	}{
		{"a person", good, ""},
		{"a person with slashes behind the job", r.tagData("bob", "run/shop/report/a/b", tip, "why"), ""},
		{"nobody", r.tagData("", name, tip, "why"), "no signature found"},
		{"a stranger", r.tagData("mallory", name, tip, "why"), "is not listed in trust.yaml"},
		{"a bot that approves another file", r.tagData("ci", name, tip, "why"), "ci may not sign run tags, because that requires permission to approve deployments/shop/compose.yaml (allowed signers: alice, bob, carol)"},
		{"a forge", r.tagData("hub", name, tip, "why"), "hub may not sign run tags"},
		{"another name than was signed", bytes.Replace(good, []byte("report"), []byte("backup"), 1), "bad-signature"},
		{"no job", r.tagData("bob", "run/shop/report", tip, "why"), "expected the name run/DEPLOYMENT/JOB/NAME"},
		{"an empty part", r.tagData("bob", "run//report/1", tip, "why"), "expected the name"},
		{"an approval", r.tagData("bob", "approve/shop/report/1", tip, "why"), "expected the name"},
		{"a tree", bytes.Replace(good, []byte("type commit"), []byte("type tree"), 1), "not to a commit"},
		{"too much", r.tagData("bob", name, tip, strings.Repeat("why\n", MaxApprovalTag/4)), "the limit is 16384"},
	} {
		t.Run(tt.what, func(t *testing.T) {
			var signed Requirement
			run, err := readRequest(tt.data)
			if err == nil {
				signed, err = trust.SignedRequest(run, r, "shop", folder, testNow)
			}
			signer := strings.Join(signed.Have, " ")
			switch {
			case tt.want == "" && (err != nil || signer != "bob" || run.Deployment != "shop" || run.Service != "report" || run.Commit != tip || run.Time.IsZero()):
				t.Errorf("%s asks for %+v: %v", signer, run, err)
			case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
				t.Errorf("error %v, want %q", err, tt.want)
			}
		})
	}
}

// TestRunTagID checks that a run's ID depends on the signed payload and not on the signature.
func TestRunTagID(t *testing.T) {
	r, _, tip, _ := runTagRepo(t)
	first := r.tagData("bob", "run/shop/report/1", tip, "why")
	payload, _, _ := bytes.Cut(first, []byte("-----BEGIN"))
	read := func(data []byte) [32]byte {
		run, err := readRequest(data)
		if err != nil {
			t.Fatal(err)
		}
		return run.ID
	}
	again := append(bytes.Clone(payload), r.sign("bob-laptop", payload)...)
	if bytes.Equal(first, again) || read(first) != read(again) {
		t.Error("the same tag signed otherwise is another run")
	}
	if read(first) == read(r.tagData("bob", "run/shop/report/1", tip, "why")) {
		t.Error("a tag that was made later is the same run")
	}
}

// FuzzRunTag checks that only the payload that bob signed can request a run.
func FuzzRunTag(f *testing.F) {
	r, trust, tip, folder := runTagRepo(f)
	signed := r.tagData("bob", "run/shop/report/1", tip, "why")
	payload, _, _ := bytes.Cut(signed, []byte("-----BEGIN"))
	for _, name := range []string{"run/shop/report/1", "run/shop/report", "run///", "run/../report/1", "approve/shop/1"} {
		f.Add(r.tagData("", name, tip, "why"))
	}
	f.Add(signed)
	f.Add(bytes.Replace(signed, []byte("object "), []byte("object 0"), 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		run, err := readRequest(data)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Fatalf("error %v", err)
			}
			return
		}
		hasItsName := strings.HasPrefix(run.Name, "run/"+run.Deployment+"/"+run.Service+"/")
		hasParts := run.Deployment != "" && run.Service != "" && !strings.Contains(run.Deployment+run.Service, "/")
		isValid := hasItsName && hasParts && !run.Time.Before(time.Unix(0, 0))
		if run.Action == ActionRun && !isValid {
			t.Fatalf("read %+v", run)
		}
		if _, err := trust.SignedRequest(run, r, "shop", folder, testNow); err == nil && !bytes.HasPrefix(data, payload) {
			t.Fatalf("taken without bob's signature:\n%s", data)
		}
	})
}

func TestSignedBackupTag(t *testing.T) {
	r, trust, tip, folder := runTagRepo(t)
	for _, tt := range []struct{ signer, name, want string }{
		{"bob", "backup/shop/monday", ""},
		{"bob", "backup/shop/a/b", ""},
		{"", "backup/shop/monday", "no signature found"},
		{"ci", "backup/shop/monday", "may not sign backup tags, because that requires permission to approve deployments/shop/compose.yaml (allowed signers: alice, bob, carol)"},
		{"bob", "backup/shop", "expected the name backup/DEPLOYMENT/NAME"},
	} {
		tag, err := readRequest(r.tagData(tt.signer, tt.name, tip, "why"))
		if err == nil {
			_, err = trust.SignedRequest(tag, r, "shop", folder, testNow)
		}
		switch {
		case tt.want == "" && (err != nil || tag.Deployment != "shop" || tag.Service != ""):
			t.Errorf("%s: %+v, %v", tt.name, tag, err)
		case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%s by %q: got %v, want %q", tt.name, tt.signer, err, tt.want)
		}
	}
}
