package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// reachIngress is the entry of `reach` that sets Reach.Ingress.
const reachIngress = "ingress"

// Reach lists the destinations that a preview may connect to, in addition to public addresses, DNS and its own services.
type Reach struct {
	// Ingress allows the HTTP and HTTPS ports of the nodes.
	Ingress bool `json:",omitempty"`
	// Prefixes are IPv4 ranges, sorted.
	Prefixes []netip.Prefix `json:",omitempty"`
}

// text returns the list as jaco.yaml has it. The receiver may be nil.
func (r *Reach) text() string {
	if r == nil {
		return "unlimited"
	}
	var entries []string
	for _, prefix := range r.Prefixes {
		entries = append(entries, prefix.String())
	}
	if r.Ingress {
		entries = append(entries, reachIngress)
	}
	return "[" + strings.Join(entries, ", ") + "]"
}

// PreviewReach returns Preview.Reach, or nil if the deployment is nil or is not a preview environment.
func (d *Deployment) PreviewReach() *Reach {
	if !d.IsPreview() {
		return nil
	}
	return d.Preview.Reach
}

// readPreviewOptions reads the mapping form of `preview`. The result is never nil.
func readPreviewOptions(v *value, name string, rep *report) *Reach {
	reach := &Reach{}
	rep.expectRequired(name, "reach")
	rep.fields(v, name, map[string]func(entry, string){
		"reach": func(e entry, name string) { reach.read(e.value, name, rep) },
	})
	if len(v.entries) == 0 {
		rep.addf(v.line, name, "reach is missing; write `reach: []` to allow only public addresses")
	}
	return reach
}

func (r *Reach) read(v *value, name string, rep *report) {
	if !rep.texts(v, name) {
		return
	}
	for i, item := range v.items {
		if item.text == reachIngress {
			r.Ingress = true
			continue
		}
		here := fmt.Sprintf("%s[%d]", name, i)
		if prefix, ok := readPrefix(item, here, rep); ok && prefix.Addr().Is4() {
			r.Prefixes = append(r.Prefixes, prefix)
		} else if ok {
			rep.addf(item.line, here, "%s is an IPv6 address, and containers have only IPv4; remove it", quoted(item.text))
		}
	}
	slices.SortFunc(r.Prefixes, netip.Prefix.Compare)
	r.Prefixes = slices.Compact(r.Prefixes)
}
