package proxyimport

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	traefikObject = regexp.MustCompile(`^traefik\.http\.(routers|services|middlewares)\.([^.]+)\.(.+)$`)
	// These match the labels and options that do not restrict access to an HTTP route.
	traefikHarmlessLabel   = regexp.MustCompile(`^traefik\.(enable|(docker|swarm)\.(network|lbswarm)|(tcp|udp)\..*)$`)
	traefikHarmlessRouter  = regexp.MustCompile(`^(rule|rulesyntax|tls|tls\.certresolver|tls\.domains\[.*|observability\..*)$`)
	traefikHarmlessService = regexp.MustCompile(`^loadbalancer\.(passhostheader|(sticky|healthcheck|responseforwarding)(\..*)?)$`)
	// traefikEntryPointSetting matches flags and variables of Traefik itself that restrict an entry
	// point: middlewares, TLS options, or an address with a host.
	traefikEntryPointSetting = regexp.MustCompile(`(?i)entrypoints[._][^.= ]+[._](http[._](middlewares|tls[._]options)|address[= ](\[?[0-9a-z]|\[::1))`)
)

// traefikPublicEntryPoints are the conventional names of entry points on ports 80 and 443.
var traefikPublicEntryPoints = []string{"web", "websecure", "http", "https"}

// maxMiddlewares bounds the middlewares of one router, including those in chains.
const maxMiddlewares = 32

// traefikObjects holds the options of routers, services or middlewares, by name and option.
type traefikObjects map[string]map[string]string

// add sets an option of a Traefik object. Labels are case-insensitive, so an option can occur
// twice. If the two values differ, the second is stored under an unrecognized name, which prevents
// a route from being suggested.
func (o traefikObjects) add(name, option, value string) {
	if o[name] == nil {
		o[name] = map[string]string{}
	}
	if before, twice := o[name][option]; twice && before != value {
		option = "conflicting " + option
	}
	o[name][option] = value
}

// traefikLabels are the Traefik labels of one service.
type traefikLabels struct {
	routers, services traefikObjects
	disabled          bool
	unknown           string // a label that is not recognized
}

// readTraefikLabels groups a service's Traefik labels by router and service. Middleware definitions
// are added to the given map, because the whole deployment shares them.
func readTraefikLabels(labels map[string]string, middlewares traefikObjects, t *Traefik, rules *Rules) traefikLabels {
	l := traefikLabels{routers: traefikObjects{}, services: traefikObjects{}, disabled: !t.ExposesByDefault()}
	kinds := map[string]traefikObjects{"routers": l.routers, "services": l.services, "middlewares": middlewares}
	for _, written := range slices.Sorted(maps.Keys(labels)) {
		key, value := strings.ToLower(written), labels[written]
		if !strings.HasPrefix(key, "traefik.") {
			continue
		}
		if m := traefikObject.FindStringSubmatch(key); m != nil {
			kinds[m[1]].add(m[2], m[3], value)
		} else if !traefikHarmlessLabel.MatchString(key) {
			l.unknown = "the label " + rules.Quote(written)
		} else if key == TraefikEnable {
			enabled, _ := strconv.ParseBool(value)
			l.disabled = !enabled
		}
	}
	return l
}

// traefikRoutes returns the routes of Traefik's HTTP routers.
func traefikRoutes(d *Deployment, rules *Rules) (routes []proxyRoute) {
	middlewares, entryPoint, services := traefikObjects{}, "", d.Services
	labels := make([]traefikLabels, len(services))
	for i, s := range services {
		labels[i] = readTraefikLabels(s.Labels, middlewares, d.Traefik, rules)
		if s.DefaultRule != "" {
			labels[i].applyDefaultRule(&s)
		}
		settings := strings.Join(s.Arguments, " ")
		for name, value := range s.Environment {
			if strings.HasPrefix(name, "TRAEFIK_") {
				settings += " " + name + "=" + value
			}
		}
		if d.Traefik == nil && traefikEntryPointSetting.MatchString(strings.ReplaceAll(settings, "0.0.0.0:", ":")) {
			entryPoint = "the entry point settings of service " + s.Name
		}
	}
	if d.Traefik != nil { // the routers in its files belong to no container
		labels, services = append(labels, d.Traefik.fileObjects(middlewares)), append(slices.Clone(services), Service{})
		readUsersFiles(middlewares, d.Traefik)
	}
	for i, l := range labels {
		for _, name := range slices.Sorted(maps.Keys(l.routers)) {
			if l.disabled || len(routes) > rules.MaxRoutes {
				break
			}
			router, owner := l.routers[name], i
			if d.wholeHost && isRejectedRule(router["rule"]) {
				continue
			}
			if d.wholeHost {
				owner = ownerOfService(router["service"], labels, i)
			}
			for _, r := range parseTraefikRule(router["rule"], rules) {
				r.rules, r.proxy, r.stack, r.service, r.field = rules, proxyTraefik, services[owner].Stack, services[owner].Name, "labels"
				condition, clients := r.obstacle, r.allow
				r.obstacle, r.hasOwnObstacle = "", condition != ""
				r.applyTraefikRouter(router, middlewares, d)
				r.applyTraefikService(router["service"], labels[owner].services, d)
				r.block(l.unknown)
				r.block(entryPoint)
				r.conditional = d.wholeHost && condition != "" && r.obstacle == ""
				r.selectsClients = clients != nil && slices.Equal(clients, r.allow)
				r.obstacle = cmp.Or(condition, r.obstacle)
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// ownerOfService returns the index of the labels that define a Traefik service. It returns own, which is the
// index of the router's labels, unless exactly one other entry defines the service.
func ownerOfService(reference string, labels []traefikLabels, own int) int {
	var owners []int
	for i, l := range labels {
		if !l.disabled && l.services[TraefikName(reference)] != nil {
			owners = append(owners, i)
		}
	}
	if len(owners) == 1 {
		return owners[0]
	}
	return own
}

// applyDefaultRule gives a rule to the routers without one. A container without any router gets a router.
func (l *traefikLabels) applyDefaultRule(s *Service) {
	if len(l.routers) == 0 && !s.HasTraefikStreams() {
		l.routers["default"] = map[string]string{}
	}
	for _, router := range l.routers {
		router["rule"] = cmp.Or(router["rule"], s.DefaultRule)
	}
}

// readUsersFiles adds the lines of each middleware's usersfile to its users. If the file cannot be read, the
// middleware gets no users at all.
func readUsersFiles(middlewares traefikObjects, t *Traefik) {
	for _, options := range middlewares {
		if name := options["basicauth.usersfile"]; name != "" {
			text, ok := t.ReadFile(name)
			users := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.HasPrefix(line, "#") })
			if options["basicauth.users"] = strings.Join(append(users, options["basicauth.users"]), ","); !ok {
				delete(options, "basicauth.users")
			}
		}
	}
}

func (r *proxyRoute) applyTraefikRouter(options map[string]string, middlewares traefikObjects, d *Deployment) {
	t := d.Traefik
	r.priority = len(options["rule"])
	if t != nil {
		r.applyEntryPoints(d, options, middlewares)
	}
	for _, option := range slices.Sorted(maps.Keys(options)) {
		switch value := options[option]; {
		case option == "service", traefikHarmlessRouter.MatchString(option), t != nil && (option == "entrypoints" || option == "tls.options"):
		case option == "middlewares":
			r.applyTraefikMiddlewares(commaList(value), middlewares, d)
		case option == "priority":
			if priority, err := strconv.Atoi(value); err == nil && priority != 0 {
				r.priority = priority
			}
		case option == "entrypoints":
			for _, name := range commaList(value) {
				if !slices.Contains(traefikPublicEntryPoints, strings.ToLower(name)) {
					r.block("the entry point " + r.rules.Quote(name))
				}
			}
		default:
			r.block("the router option " + r.rules.Quote(option))
		}
	}
}

// TraefikName returns the canonical name of an object. An object that labels define has no provider in that name.
func TraefikName(reference string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(reference), "@docker"), "@swarm")
}

func (r *proxyRoute) applyTraefikMiddlewares(names []string, middlewares traefikObjects, d *Deployment) {
	for i := 0; i < len(names); i++ { // a chain appends to names
		if len(names) > maxMiddlewares {
			r.block("the chain of middlewares")
			return
		}
		name := TraefikName(names[i])
		if slices.ContainsFunc(d.DropMiddlewares, func(dropped string) bool { return TraefikName(dropped) == name }) {
			r.dropped = append(slices.Clone(r.dropped), name)
			continue
		}
		earlier, hadOwnObstacle, hadLogin := r.obstacle, r.hasOwnObstacle, r.login() != ""
		r.obstacle = ""
		options := middlewares[name]
		if options == nil {
			r.block("the middleware " + r.rules.Quote(names[i]) + " (defined elsewhere)")
			r.mayRestrict = r.mayRestrict || mayRestrictByName(name)
		}
		for _, option := range slices.Sorted(maps.Keys(options)) {
			if option == "chain.middlewares" {
				names = append(names, commaList(options[option])...)
			} else if !r.applyTraefikOption(name, option, options) {
				r.block("the option " + r.rules.Quote(option) + " of middleware " + r.rules.Quote(names[i]))
				r.mayRestrict = r.mayRestrict || restrictingOption.MatchString(option)
			}
		}
		if d.wholeHost && hasSection(options, "headers") {
			r.checkHeaders()
		}
		if r.obstacle != "" {
			r.blockers = append(slices.Clone(r.blockers), Middleware{name, r.obstacle})
		}
		if !hadLogin && r.login() != "" {
			r.loginMiddleware = name
		}
		r.obstacle, r.hasOwnObstacle = cmp.Or(earlier, r.obstacle), hadOwnObstacle
	}
}

// applyTraefikService sets the route's port from the Traefik service that the router names. If the
// router names no service, the only Traefik service in the container's labels is used.
func (r *proxyRoute) applyTraefikService(reference string, services traefikObjects, d *Deployment) {
	options := services[TraefikName(reference)]
	r.dashboard = strings.HasSuffix(reference, "@internal") && reference != "noop@internal"
	switch {
	case reference == "noop@internal" && r.redirectTo != "":
	case reference != "" && options == nil:
		r.block("the service " + r.rules.Quote(reference) + " (defined elsewhere)")
	case reference == "" && len(services) > 1:
		r.block("a router that names none of several services")
	case reference == "":
		for _, only := range services {
			options = only
		}
	}
	for _, option := range slices.Sorted(maps.Keys(options)) {
		switch value := options[option]; {
		case option == "loadbalancer.server.port" && number(value) != "":
			r.port = value
		case option == "loadbalancer.server.scheme" && (value == "http" || value == "https"):
			r.https = value == "https"
		case d.wholeHost && (option == "loadbalancer.server.url" || option == "loadbalancer.servers.url"):
			r.setURL(value, d)
		case d.Traefik != nil && option == "loadbalancer.serverstransport" && d.Traefik.isHarmlessTransport(value):
		case traefikHarmlessService.MatchString(option):
			r.sticky = r.sticky || strings.HasPrefix(option, "loadbalancer.sticky.cookie.") || strings.HasPrefix(option, "loadbalancer.sticky") && value != "false"
		default:
			r.block("the service option " + r.rules.Quote(option))
		}
	}
}
