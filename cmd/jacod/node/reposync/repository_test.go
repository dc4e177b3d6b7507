package reposync

import (
	"bytes"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/gitsync"
)

func TestCredential(t *testing.T) {
	for _, test := range []struct{ sshKey, token []byte }{
		{[]byte("-----BEGIN OPENSSH PRIVATE KEY-----\n\xff"), nil}, {nil, []byte("user:s3cret")}, {[]byte("k"), []byte("t")},
	} {
		data, err := EncodeCredential(test.sshKey, test.token)
		check(t, err)
		got := gitsync.Credentials{KnownHosts: []byte("kept"), Token: []byte("old")}
		check(t, decodeCredential(data, &got))
		if !bytes.Equal(got.SSHKey, test.sshKey) || !bytes.Equal(got.Token, test.token) || string(got.KnownHosts) != "kept" {
			t.Errorf("%q and %q became %+v", test.sshKey, test.token, got)
		}
	}
	if data, err := EncodeCredential(nil, nil); data != nil || err != nil {
		t.Errorf("no credential is encoded as %q, %v", data, err)
	}
	for _, damaged := range []string{"s3cret", `{"token":"s3cret"`, `{"token":"s3cret!"}`, `{"token":["s3cret"]}`, `"s3cret"`} {
		err := decodeCredential([]byte(damaged), new(gitsync.Credentials))
		if err == nil {
			t.Errorf("%s was accepted", damaged)
		} else if strings.Contains(err.Error(), "s3cret") {
			t.Errorf("the error shows the credential: %v", err)
		}
	}
}
