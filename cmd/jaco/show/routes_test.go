package show

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestRenderRoutes(t *testing.T) {
	st := &status.Status{}
	for _, test := range []struct {
		wide bool
		more []status.Route
		want string
	}{
		{false, nil, "No routes. Define them in a deployment's jaco.yaml (docs/network/ingress.md).\n"},
		{false, []status.Route{
			{Listen: "5432/tcp", Deployment: "shop", Service: "db", Port: 5432, Reason: "no replica of db is ready for traffic",
				Protection: status.Protection{Allow: []string{"10.0.0.0/8", "fd00::/8"}}},
			{Domain: "plain.example.com", Path: "/", TLS: "off", Deployment: "shop", Service: "web", Port: 80, Endpoints: 3, Ready: true},
			{Domain: "shop.example.com", Path: "/api", TLS: "auto", Deployment: "shop", Service: "api", Port: 8080, Endpoints: 1, Ready: true,
				Protection: status.Protection{Allow: []string{"10.0.0.0/8"}, Auth: status.LoginOIDC, RateLimit: "100/m"}},
			{Domain: "www.example.com", Path: "/", TLS: "auto", Deployment: "shop", Service: "web", Port: 80, Ready: true, RedirectTo: "example.com"},
		}, `ROUTE                         DEPLOYMENT  SERVICE         PORT  ENDPOINTS  READY  PROTECTION                                REASON
5432/tcp                      shop        db              5432  0          no     allow 10.0.0.0/8 +1                       no replica of db is ready for traffic
http://plain.example.com      shop        web             80    3          yes    -                                         -
https://shop.example.com/api  shop        api             8080  1          yes    auth oidc, allow 10.0.0.0/8, limit 100/m  -
https://www.example.com       shop        -> example.com  -     -          yes    -                                         -
`},
		{true, nil, `ROUTE                         DEPLOYMENT  SERVICE         PORT  ENDPOINTS  READY  PROTECTION                                TLS   REASON
5432/tcp                      shop        db              5432  0          no     allow 10.0.0.0/8 fd00::/8                 -     no replica of db is ready for traffic
http://plain.example.com      shop        web             80    3          yes    -                                         off   -
https://shop.example.com/api  shop        api             8080  1          yes    auth oidc, allow 10.0.0.0/8, limit 100/m  auto  -
https://www.example.com       shop        -> example.com  -     -          yes    -                                         auto  -
`},
	} {
		st.Routes = append(st.Routes, test.more...)
		var out bytes.Buffer
		if err := renderRoutes(&out, st, test.wide); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(test.want, out.String()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
