package edgestate

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

func TestStateHasLogins(t *testing.T) {
	r, _ := routesRig(t)
	v := routesView()
	shop, blog := v.Deployments["shop"].Desired, v.Deployments["blog"].Desired
	shop.PasswordFiles = []desired.RouteSecret{{Name: "users", File: desired.EncryptedFile{Data: "ciphertext"}}}
	shop.Routes[1].Auth = &desired.RouteAuth{Basic: "users"}
	shop.Routes[2].Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "db", Port: 9091}}
	blog.Routes[0].Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "shop", Service: "db", Port: 9091}}
	blog.Routes[1].Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "gone", Service: "db", Port: 9091}}
	e, _ := Build(r.State.Read(), v, "node-3", nil, nil)
	data, err := new(Encoder).Encode(&e)
	if err != nil {
		t.Fatal(err)
	}
	got, err := new(Decoder).Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	var pools []string
	for _, pool := range got.AuthPools {
		pools = append(pools, pool.Service+"."+pool.Deployment)
		for _, b := range pool.Backends {
			if b.Ready {
				pools = append(pools, b.Address.String())
			}
		}
	}
	if diff := cmp.Diff([]string{"db.shop", "10.32.16.36:9091", "db.gone"}, pools); diff != "" {
		t.Errorf("auth services and their ready backends (-want +got):\n%s", diff)
	}
	stored, err := json.Marshal(got)
	if err != nil || len(got.PasswordFiles) != 1 || !strings.Contains(string(stored), got.PasswordFiles[0].Digest) || strings.Contains(string(stored), "ciphertext") {
		t.Errorf("password files %+v in %s, %v", got.PasswordFiles, stored, err)
	}
}
