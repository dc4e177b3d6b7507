package composeedit

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// routeKey returns desired.Route.Key for an entry of `routes`.
func routeKey(route *yaml.Node) string {
	field := func(name string) string { return resolve(cmp.Or(mergedValue(route, name), scalar(""))).Value }
	if field("listen") != "" {
		return field("listen")
	}
	return strings.ToLower(field("domain")) + cmp.Or(strings.TrimSuffix(field("path"), "/"), "/")
}

// indexOfRoute returns the position of a route in a list of routes, or -1.
func indexOfRoute(routes *yaml.Node, key string) int {
	return slices.IndexFunc(routes.Content, func(route *yaml.Node) bool { return routeKey(route) == key })
}

// route returns the list of routes, and the position of a route that shares no value with other routes.
func (d *document) route(key string) (routes *yaml.Node, at int) {
	routes = cmp.Or(d.unshared(d.root, "routes"), &yaml.Node{})
	if at = indexOfRoute(routes, key); at >= 0 {
		for _, alias := range d.aliasesOf(routes.Content[at]) {
			*alias = *expand(alias)
		}
	}
	return routes, at
}

// routeChange edits the route at a position in the list of routes.
type routeChange func(d *document, routes *yaml.Node, at int)

// editRoute changes a route in the jaco.yaml that declares it. The prefix is the deployment's folder.
func editRoute(files Files, prefix string, r desired.RouteReference, change routeChange) (err error) {
	name := strings.TrimPrefix(r.File, prefix+"/")
	files[name], err = edit(files[name], func(d *document) {
		if routes, at := d.route(r.Key); at >= 0 {
			change(d, routes, at)
		}
	})
	if err != nil {
		return fmt.Errorf("edit %s: %w", r.File, err)
	}
	return nil
}

// openRoute states that a route needs no further protection.
func (d *document) openRoute(routes *yaml.Node, at int) {
	route := routes.Content[at]
	if auth := mergedValue(route, "auth"); auth == nil || resolve(auth).Kind == yaml.ScalarNode {
		d.set(route, "auth", scalar("none"))
	} else {
		d.set(route, "allow", flowList("0.0.0.0/0", "::/0"))
	}
}

// protectionOf returns a mapping with the fields auth and allow that an edit adds.
func protectionOf(files Files, prefix string, e desired.ProtectRoute) (*yaml.Node, error) {
	if e.Allow != nil {
		list := flowList()
		for _, clients := range e.Allow {
			list.Content = append(list.Content, word(clients.String()))
		}
		return flowMapping(scalar("allow"), list), nil
	}
	root, err := parse(files[strings.TrimPrefix(e.From.File, prefix+"/")])
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", e.From.File, err)
	}
	routes := expand(cmp.Or(mergedValue(root, "routes"), &yaml.Node{}))
	at := indexOfRoute(routes, e.From.Key)
	if at < 0 {
		return nil, fmt.Errorf("%s has no route %s", e.From.File, e.From.Key)
	}
	return routes.Content[at], nil
}

// protectRoute copies the missing protection to a route. With a path, it protects a copy of the route for that path.
func (d *document) protectRoute(routes *yaml.Node, at int, path string, protection *yaml.Node) {
	route := routes.Content[at]
	if path != "" {
		route = d.flatten(expand(route))
		d.remove(route, "redirect_from")
		d.set(route, "path", word(path))
		if indexOfRoute(routes, routeKey(route)) >= 0 { // the answer for another environment has added it
			return
		}
		routes.Content = slices.Insert(routes.Content, at+1, route)
	}
	for _, field := range []string{"auth", "allow"} {
		if value := mergedValue(protection, field); value != nil && mergedValue(route, field) == nil {
			d.set(route, field, value)
		}
	}
}

// bindPort gives a host address to each entry of `ports` that publishes a container port. If this file lacks such an
// entry, it overrides the whole list.
func (d *document) bindPort(s *desired.Service, e desired.BindPort) {
	service := d.service(s)
	ports := clone(resolve(cmp.Or(mergedValue(service, "ports"), &yaml.Node{})))
	isBound := false
	for _, item := range ports.Content {
		isBound = d.bindEntry(item, e) || isBound
	}
	if !isBound {
		ports = flowList()
		ports.Tag = "!override"
		for _, p := range s.Container.Ports {
			if p.Container == e.Port && p.Protocol == "tcp" {
				p.HostIP = cmp.Or(p.HostIP, e.Address)
			}
			ports.Content = append(ports.Content, word(portText(p)))
		}
	}
	d.set(service, "ports", ports)
}

// bindEntry edits an entry of `ports` if it publishes the port without an address, and reports whether it does.
func (d *document) bindEntry(item *yaml.Node, e desired.BindPort) bool {
	port := strconv.Itoa(int(e.Port))
	if item.Kind == yaml.MappingNode {
		target := cmp.Or(mergedValue(item, "target"), scalar(""))
		if target.Value != port || mergedValue(item, "host_ip") != nil {
			return false
		}
		d.set(item, "host_ip", word(e.Address))
		return true
	}
	text := strings.TrimSuffix(item.Value, "/tcp")
	if text == port {
		text = ":" + port
	}
	host, hasPort := strings.CutSuffix(text, ":"+port)
	hasAddress := strings.Count(host, ":") > strings.Count(host, ":-")+strings.Count(host, ":?")
	if !hasPort || hasAddress {
		return false
	}
	item.Value = e.Address + ":" + text
	item.Tag = "!!str"
	return true
}

// portText returns a port in Compose's short syntax.
func portText(p desired.Port) string {
	host := ""
	if p.Host != 0 {
		host = strconv.Itoa(int(p.Host))
	}
	if strings.Contains(p.HostIP, ":") {
		p.HostIP = "[" + p.HostIP + "]"
	}
	text := fmt.Sprintf("%s:%s:%d/%s", p.HostIP, host, p.Container, p.Protocol)
	return strings.TrimSuffix(strings.TrimLeft(text, ":"), "/tcp")
}
