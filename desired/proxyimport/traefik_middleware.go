package proxyimport

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// traefikHarmlessMiddleware matches the options that do not restrict access, and need no translation.
	traefikHarmlessMiddleware = regexp.MustCompile(`^((compress|redirectscheme|retry)(\..*)?|ip(allow|white)list\.rejectstatuscode|` +
		`headers\.(ssl(temporary)?redirect|forcestsheader|hostsproxyheaders|sslproxyheaders\..*))$`)
	// traefikDetail matches the options that only qualify another option of their middleware.
	traefikDetail = regexp.MustCompile(`^(basicauth\.(realm|removeheader)|forwardauth\.(authresponseheaders|trustforwardheader|maxresponsebodysize)|` +
		`ratelimit\.(period|burst)|redirectregex\.(replacement|permanent)|headers\.sts(includesubdomains|preload))$`)
	// These match a redirect of all paths: from one domain, or from any domain that starts with www.
	traefikRedirectSource = regexp.MustCompile(`^\^?https\??:(?:\\?/){2}((?:[a-z0-9-]|\\?\.)+?)(\\?/)?\(\.\*\)\$?$`)
	traefikRedirectTarget = regexp.MustCompile(`^https://([a-z0-9.-]+)(/?)\$(?:1|\{1\})$`)
	traefikRedirectWWW    = regexp.MustCompile(`^\^?https\??:(?:\\?/){2}www\\?\.\(\.[*+]\)\$? https://\$(?:1|\{1\})$`)
)

// traefikRequiredOption names, for each kind of middleware with a traefikDetail, the option that the
// detail qualifies. Basic auth has two such options.
var traefikRequiredOption = map[string]string{"forwardauth": "address", "ratelimit": "average", "redirectregex": "regex", "headers": "stsseconds"}

// traefikSecurityHeaders maps the options of the headers middleware to the response header that they
// set. An entry with a value is a boolean option.
var traefikSecurityHeaders = map[string]struct{ name, value string }{
	"framedeny":                       {name: "X-Frame-Options", value: "DENY"},
	"contenttypenosniff":              {name: "X-Content-Type-Options", value: "nosniff"},
	"browserxssfilter":                {name: "X-Xss-Protection", value: "1; mode=block"},
	"customframeoptionsvalue":         {name: "X-Frame-Options"},
	"custombrowserxssvalue":           {name: "X-Xss-Protection"},
	"contentsecuritypolicy":           {name: "Content-Security-Policy"},
	"contentsecuritypolicyreportonly": {name: "Content-Security-Policy-Report-Only"},
	"referrerpolicy":                  {name: "Referrer-Policy"},
	"featurepolicy":                   {name: "Feature-Policy"},
	"permissionspolicy":               {name: "Permissions-Policy"},
}

// applyTraefikOption translates one option of the named middleware, and reports whether it could.
func (r *proxyRoute) applyTraefikOption(middleware, option string, options map[string]string) bool {
	value := options[option]
	kind, name, _ := strings.Cut(option, ".")
	switch {
	case traefikHarmlessMiddleware.MatchString(option):
		r.toHTTPS = r.toHTTPS || kind == "redirectscheme"
		// JACO cannot limit compression to some content types.
		r.compress = r.compress || kind == "compress" && value != "false" && options["compress.excludedcontenttypes"]+options["compress.includedcontenttypes"] == ""
	case traefikDetail.MatchString(option):
		return options[kind+"."+traefikRequiredOption[kind]]+options[kind+".users"]+options[kind+".usersfile"] != ""
	case option == "ipallowlist.sourcerange", option == "ipwhitelist.sourcerange":
		r.restrict(commaList(value))
	case option == "stripprefix.prefixes" && r.path != "" && strings.TrimSuffix(value, "/") == r.path:
		r.strip = true
	case option == "basicauth.users", option == "basicauth.usersfile":
		r.requirePassword(middleware)
		r.users = commaList(options["basicauth.users"])
	case option == "forwardauth.address":
		r.requireForwardAuth(value, commaList(options["forwardauth.authresponseheaders"]))
	case option == "buffering.maxrequestbodybytes":
		return r.limitBody(value)
	case kind == "buffering":
		return name == "memrequestbodybytes" || name == "memresponsebodybytes" || name == "retryexpression"
	case option == "ratelimit.sourcecriterion.ipstrategy.ipv6subnet":
		return value == "64" // the ingress treats an IPv6 /64 as one client
	case option == "ratelimit.average":
		return r.applyTraefikRateLimit(options)
	case option == "redirectregex.regex":
		return r.applyTraefikRedirect(value, options["redirectregex.replacement"])
	case kind == "headers":
		return r.applyTraefikHeader(name, options)
	default:
		return false
	}
	return true
}

func (r *proxyRoute) applyTraefikRateLimit(options map[string]string) bool {
	average, errAverage := strconv.Atoi(options["ratelimit.average"])
	burst, errBurst := strconv.Atoi(cmp.Or(options["ratelimit.burst"], "1"))
	text := cmp.Or(options["ratelimit.period"], "1")
	if strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	period, errPeriod := time.ParseDuration(text)
	if errAverage != nil || errBurst != nil || errPeriod != nil {
		return false
	}
	if average != 0 { // 0 disables the limit
		r.limitRate(average, period, max(burst, 1))
	}
	return true
}

// applyTraefikRedirect translates a redirect of a whole domain that keeps the path. A redirect of only
// some paths may hide them, so it is not translated.
func (r *proxyRoute) applyTraefikRedirect(pattern, replacement string) bool {
	domain := strings.ToLower(r.domain)
	if traefikRedirectWWW.MatchString(pattern + " " + replacement) {
		if target, found := strings.CutPrefix(domain, "www."); found {
			r.redirect(target)
		}
		return true
	}
	source, target := traefikRedirectSource.FindStringSubmatch(pattern), traefikRedirectTarget.FindStringSubmatch(replacement)
	if source == nil || target == nil || (source[2] == "") != (target[2] == "") {
		return false
	}
	if strings.ReplaceAll(source[1], `\.`, ".") == domain {
		r.redirect(target[1])
		return true
	}
	matches, err := regexp.MatchString(pattern, "https://"+domain+"/") // the pattern can also match a longer name
	return err == nil && !matches
}

func (r *proxyRoute) applyTraefikHeader(option string, options map[string]string) bool {
	value := options["headers."+option]
	enabled := func(option string) bool {
		on, _ := strconv.ParseBool(options["headers."+option])
		return on
	}
	group, name, _ := strings.Cut(option, ".")
	switch header, known := traefikSecurityHeaders[option]; {
	case group == "customresponseheaders":
		r.setHeader(name, value)
	case group == "customrequestheaders":
		r.setRequestHeader(name, value)
	case option == "stsseconds" && value != "" && strings.Trim(value, "0123456789") == "":
		if enabled("stsincludesubdomains") {
			value += "; includeSubDomains"
		}
		if enabled("stspreload") {
			value += "; preload"
		}
		if options["headers.stsseconds"] != "0" { // 0 disables the header
			r.setHeader("Strict-Transport-Security", "max-age="+value)
		}
	case !known:
		return false
	case header.value == "" && value != "", enabled(option):
		r.setHeader(header.name, cmp.Or(header.value, value))
	}
	return true
}
