package ingress

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
)

func TestKnownLoginCookiesAreHiddenByDefault(t *testing.T) {
	const all = "authelia_session=a; cart=b; _oauth2_proxy_1=c"
	w := start(t, nil)
	echo := replica(t, "echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Cookie"))
	}))
	blog := plain("blog.example", "/", echo)
	blog.Deployment = "blog"
	routes := []Route{plain("login.example", "/", echo), blog}
	listed := desired.LoginCookies{{Name: "authelia_session", Services: []string{blog.Service + ".blog"}}}
	shop := edgestate.AuthServices{InUse: true, OnlyDeployment: "shop"}
	for i, test := range []struct {
		config          Config
		wantLogin, want string
	}{
		{Config{}, all, all},
		{Config{AuthServices: shop}, all, "cart=b"},
		{Config{AuthServices: shop, LoginCookies: listed}, "cart=b; _oauth2_proxy_1=c", "authelia_session=a; cart=b"},
	} {
		test.config.Routes = routes
		w.set(test.config)
		for host, want := range map[string]string{"login.example": test.wantLogin, "blog.example": test.want} {
			if got := w.get(host, "/", sending("Cookie", all)); got.body != want {
				t.Errorf("case %d: %s gets %q, want %q", i, host, got.body, want)
			}
		}
	}
}

func TestEnvironmentsHaveSeparateLoginCookies(t *testing.T) {
	const (
		own  = "authelia_session~shop--staging=s"
		both = "authelia_session=p; " + own
	)
	w := start(t, nil)
	echo := replica(t, "echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "authelia_session=s; Domain=example")
		fmt.Fprint(w, r.Header.Get("Cookie"))
	}))
	refuse := replica(t, "sso", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "authelia_session=s; Domain=example")
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, r.Header.Get("Cookie"))
	}))
	portal := plain("login-staging.example", "/", echo)
	portal.Deployment = "shop--staging"
	admin := withForwardAuth(plain("admin-staging.example", "/", echo), refuse)
	admin.Deployment = portal.Deployment
	w.set(Config{
		Routes:       []Route{plain("login.example", "/", echo), portal, admin},
		AuthServices: edgestate.AuthServices{InUse: true, OnlyDeployment: "shop"},
	})
	for host, want := range map[string]struct{ received, set string }{
		"login.example":         {"authelia_session=p", "authelia_session=s"},
		"login-staging.example": {"authelia_session=s", own},
		"admin-staging.example": {"authelia_session=s", own},
	} {
		got := w.get(host, "/", sending("Cookie", both))
		if set := got.header.Get("Set-Cookie"); got.body != want.received || set != want.set+"; Domain=example" {
			t.Errorf("%s receives %q and sets %q, want %+v", host, got.body, set, want)
		}
	}
}

func TestSeveralAuthServicesKeepTheirCookiesApart(t *testing.T) {
	w := start(t, nil)
	echo := replica(t, "echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "authelia_session~shop=forged")
		fmt.Fprint(w, r.Header.Get("Cookie"))
	}))
	wiki := plain("wiki.example", "/", echo)
	wiki.Deployment = "wiki"
	w.set(Config{Routes: []Route{wiki}, AuthServices: edgestate.AuthServices{InUse: true}})
	got := w.get("wiki.example", "/", sending("Cookie",
		"authelia_session=a; authelia_session~shop=b; _oauth2_proxy~wiki=c"))
	if set := got.header.Get("Set-Cookie"); got.body != "_oauth2_proxy=c" || set != "authelia_session~wiki=forged" {
		t.Errorf("wiki receives %q and sets %q", got.body, set)
	}
}
