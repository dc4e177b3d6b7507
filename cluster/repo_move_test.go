package cluster

import (
	"errors"
	"testing"
)

func TestMoveRepo(t *testing.T) {
	r := initialized(t)
	before := r.state.Read().Meta().Repo
	credential := &SealedItem{Name: SealedRepoCredential, Recipients: []string{"node-1"}, Ciphertext: []byte("sealed")}
	move := &MoveRepo{URL: "https://git.example.com/new.git", KnownHosts: []byte("host"), Credential: credential}
	for what, bad := range map[string]*MoveRepo{
		"no place":     {Credential: credential},
		"another name": {URL: move.URL, Credential: &SealedItem{Name: "ca-key", Recipients: []string{"node-1"}, Ciphertext: []byte("x")}},
		"for nobody":   {URL: move.URL, Credential: &SealedItem{Name: SealedRepoCredential, Ciphertext: []byte("x")}},
	} {
		if err := r.apply(bad).Err; !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v, want %v", what, err, ErrInvalid)
		}
	}
	if now := r.state.Read().Meta().Repo; now.URL != before.URL {
		t.Errorf("a refused move left %+v", now)
	}
	r.must(move)
	now := r.state.Read().Meta().Repo
	if now.URL != move.URL || now.Branch != before.Branch || now.Owner != "" || string(now.KnownHosts) != "host" {
		t.Errorf("it moved from %+v to %+v", before, now)
	}
	if item, found := r.state.Read().Sealed(SealedRepoCredential); !found || string(item.Ciphertext) != "sealed" {
		t.Errorf("the credential is %+v", item)
	}
	r.must(&MoveRepo{URL: "https://git.example.com/public.git"})
	if item, found := r.state.Read().Sealed(SealedRepoCredential); found {
		t.Errorf("a public repository is fetched with %+v", item)
	}
}
