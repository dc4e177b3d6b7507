package oidc

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A login's target is the path and query to return to. A short target travels in the state parameter. A
// long target is stored in cookies, and the state has only its digest. All tabs share those cookies, so
// that any number of logins cannot make a browser's requests too large.
const (
	// maxTarget limits the size of flow.Target in bytes, because issuers limit the state parameter.
	maxTarget = 1024
	// maxLongTarget limits the size of a target in cookies, in bytes. It is a common limit of web servers.
	maxLongTarget = 8192
	// targetCookie, followed by a number, holds a part of a long target. Browsers send it only to
	// CallbackPath.
	targetCookie = "__Secure-jaco-target-"
	// targetCookies is the number of cookies that maxLongTarget needs in base64.
	targetCookies = 3
	// targetCookieSize limits the value of one cookie, in bytes. Browsers accept 4,096 for name and value.
	targetCookieSize = 3700
)

// saveTarget records a target in f. If the target is long, f.Target becomes its path or "/".
func (f *flow) saveTarget(w http.ResponseWriter, target string) {
	if !strings.HasPrefix(target, "/") {
		target = "/"
	}
	if f.Target = target; len(target) <= maxTarget {
		return
	}
	if f.Target, _, _ = strings.Cut(target, "?"); len(f.Target) > maxTarget {
		f.Target = "/"
	}
	f.LongTarget = targetDigest(target)
	if len(target) <= maxLongTarget {
		setTargetCookies(w, base64.RawURLEncoding.EncodeToString([]byte(target)))
	}
}

// loadTarget returns the target that saveTarget recorded. It returns f.Target and false if the target was
// too long, or if another tab has replaced the cookies.
func (f *flow) loadTarget(r *http.Request) (target string, whole bool) {
	if f.LongTarget == "" {
		return f.Target, true
	}
	var encoded strings.Builder
	for i := range targetCookies {
		if cookie, err := r.Cookie(targetCookie + strconv.Itoa(i)); err == nil {
			encoded.WriteString(cookie.Value)
		}
	}
	decoded, err := base64.RawURLEncoding.DecodeString(encoded.String())
	if err != nil || targetDigest(string(decoded)) != f.LongTarget {
		return f.Target, false
	}
	return string(decoded), true
}

// setTargetCookies distributes a value over the cookies, and deletes the cookies that it does not need.
func setTargetCookies(w http.ResponseWriter, value string) {
	parts := slices.Collect(slices.Chunk([]byte(value), targetCookieSize))
	for i := range targetCookies {
		cookie := &http.Cookie{Name: targetCookie + strconv.Itoa(i), Path: CallbackPath, MaxAge: -1, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
		if i < len(parts) {
			cookie.Value, cookie.MaxAge = string(parts[i]), int(flowLifetime/time.Second)
		}
		http.SetCookie(w, cookie)
	}
}

func targetDigest(target string) string {
	sum := sha256.Sum256([]byte(target))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}
