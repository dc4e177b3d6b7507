package gitobject

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// The fuzz targets in this file are seeded with the fixtures, which ../testdata/fixtures/make.sh
// copies to testdata/fuzz.

func FuzzDecodeCommit(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		commit, err := DecodeCommit(data)
		if err != nil {
			fuzzRefused(t, err)
			return
		}
		if got := encodeCommit(commit); !bytes.Equal(got, data) {
			t.Errorf("comes back as\n%q\nwas\n%q", got, data)
		}
		// The payload decodes to the same commit without its signature.
		again, err := DecodeCommit(commit.Payload)
		if err != nil || again.Signature != nil || again.Message != commit.Message || again.Tree != commit.Tree {
			t.Errorf("the payload decodes to %+v, %v", again, err)
		}
		if strings.Contains(commit.Subject(), "\n") {
			t.Errorf("subject of several lines: %q", commit.Subject())
		}
		for _, value := range commit.Trailers("Approves") {
			if strings.Contains(value, "\n") {
				t.Errorf("trailer of several lines: %q", value)
			}
		}
	})
}

func FuzzDecodeTag(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		tag, err := DecodeTag(data)
		if err != nil {
			fuzzRefused(t, err)
			return
		}
		if got := encodeTag(tag); !bytes.Equal(got, data) {
			t.Errorf("comes back as\n%q\nwas\n%q", got, data)
		}
		if !bytes.Equal(append(bytes.Clone(tag.Payload), tag.Signature...), data) {
			t.Error("payload and signature are not the tag")
		}
	})
}

func FuzzDecodeTree(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := DecodeTree(data)
		if err != nil {
			fuzzRefused(t, err)
			return
		}
		if got := encodeTree(entries); !bytes.Equal(got, data) {
			t.Errorf("comes back as\n%q\nwas\n%q", got, data)
		}
		names := make(map[string]bool)
		for _, e := range entries {
			if names[e.Name] || e.Name == "" || e.Name == ".." || strings.Contains(e.Name, "/") {
				t.Errorf("bad or repeated name %q", e.Name)
			}
			names[e.Name] = true
		}
	})
}

func fuzzRefused(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrMalformed) {
		t.Errorf("error %v does not wrap ErrMalformed", err)
	}
	if len(err.Error()) > 500 {
		t.Errorf("error of %d bytes", len(err.Error()))
	}
}
