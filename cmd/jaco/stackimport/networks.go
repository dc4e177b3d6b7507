package stackimport

import (
	"cmp"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// sharedNetwork is a network of the engine that the imported stacks use.
type sharedNetwork struct {
	name     string
	internal bool
	// declared is set if cluster.yaml must declare the network. It is false for the network of one stack.
	declared bool
}

// networkUse is a network as one stack declares it.
type networkUse struct {
	deployment *deployment
	key        string
}

// keepNetworking keeps the networks, the shared network namespaces and the published DNS ports of all services.
func (f *importedFleet) keepNetworking() {
	f.shareNetworks()
	keepsBridge := f.hasProxyOnDefaultBridge()
	for _, d := range f.deployments {
		for _, service := range d.services() {
			d.keepNetworkMode(&service)
			d.keepDNSPort(&service)
			if keepsBridge && service.NetworkMode == defaultBridge {
				s := d.override.service(service.Name)
				s.NetworkMode, s.Networks = resetValue(), map[string]attachment{defaultBridge: {}}
				d.override.Networks[defaultBridge] = replace[existing]{existing{External: true, Name: defaultBridge}}
			}
		}
	}
}

// defaultBridge is the network of containers with network_mode: bridge. JACO puts such a service on its deployment's own network instead.
const defaultBridge = "bridge"

// hasProxyOnDefaultBridge reports whether a proxy that keeps running reaches its targets on the default bridge.
func (f *importedFleet) hasProxyOnDefaultBridge() bool {
	var images []string
	for _, c := range f.staying() {
		if slices.Contains(c.Networks, defaultBridge) {
			images = append(images, c.Image)
		}
	}
	for _, d := range f.deployments {
		for _, service := range d.services() {
			if service.NetworkMode == defaultBridge {
				images = append(images, service.Image)
			}
		}
	}
	return slices.ContainsFunc(images, func(image string) bool { _, isProxy := proxyimport.IsProxy(image); return isProxy })
}

// isNodeNetworkOfReplicas reports whether the deployments of an earlier import use a Docker network of the node.
func (f *importedFleet) isNodeNetworkOfReplicas(name string) bool {
	return f.Host != nil && f.Host.Networks[name].HasReplicas && f.Host.Networks[name].ID != ""
}

// shareNetworks decides what happens to each network:
//   - A network that other containers or left-out stacks use too, or that JACO cannot create, stays on the node.
//   - A network of several stacks, or an external network, becomes a shared network in cluster.yaml.
//   - Any other network is replaced by a network of its deployment.
func (f *importedFleet) shareNetworks() {
	users := map[string][]networkUse{} // by name on the engine
	for _, d := range f.deployments {
		for _, key := range slices.Sorted(maps.Keys(d.model.Networks)) {
			name := d.model.Networks[key].Name
			users[name] = append(users[name], networkUse{d, key})
		}
	}
	referrers := f.remainingReferrers()
	for _, name := range slices.Sorted(maps.Keys(users)) {
		n, drivers := sharedNetwork{name: name, declared: len(users[name]) > 1}, []string{}
		for _, u := range users[name] {
			declared := u.deployment.model.Networks[u.key]
			n.declared, n.internal, drivers = n.declared || bool(declared.External), n.internal || declared.Internal, append(drivers, declared.Driver)
		}
		if f.Host != nil {
			n.internal, drivers = n.internal || f.Host.Networks[name].Internal, append(drivers, f.Host.Networks[name].Driver)
		}
		others := slices.DeleteFunc(slices.Clone(referrers), func(r referrer) bool { return !slices.Contains(r.networks, name) })
		hasOtherUsers := slices.ContainsFunc(others, func(r referrer) bool { return !r.stopped }) || f.isNodeNetworkOfReplicas(name)
		hasOtherDriver := slices.ContainsFunc(drivers, func(driver string) bool { return driver != "" && driver != "bridge" && driver != "overlay" })
		local := name == defaultBridge || name == "host" || hasOtherUsers || hasOtherDriver
		if !local {
			f.shared = append(f.shared, n)
			for _, r := range others {
				users[name][0].deployment.lossf("the stopped %s cannot start once network %s is removed; remove it, or start it and import again", r.description, name)
			}
		}
		for _, u := range users[name] {
			if hasOtherDriver {
				u.reportStaticAddresses(name, u.deployment.failf)
			} else if f.Host == nil && bool(u.deployment.model.Networks[u.key].External) { // the driver is unknown
				u.reportStaticAddresses(name, u.deployment.lossf)
			}
			if (local || n.declared) && !bool(u.deployment.model.Networks[u.key].External) {
				u.deployment.override.Networks[u.key] = replace[existing]{existing{External: true, Name: name}}
			}
		}
		if local {
			f.todo = append(f.todo, "network "+name+" stays a Docker network of this node, so JACO neither creates it nor extends it to other nodes")
		}
	}
}

// reportStaticAddresses reports the static addresses on a network such as a macvlan network. Clients in the
// LAN need that address, and cannot use the service's name instead.
func (u networkUse) reportStaticAddresses(network string, reportf func(string, ...any)) {
	for _, service := range u.deployment.services() {
		if at := service.Networks[u.key]; at != nil && at.Ipv4Address+at.Ipv6Address != "" {
			reportf("service %s has the address %s on network %s, but JACO cannot assign a static address; "+
				"keep the stack under Compose, or publish ports on the host instead", service.Name, cmp.Or(at.Ipv4Address, at.Ipv6Address), network)
		}
	}
}
