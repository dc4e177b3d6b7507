package stackimport

import (
	"maps"
	"slices"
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

// shareNetworks decides what happens to each network:
//   - A network that other containers use too, or that JACO cannot create, stays on the node.
//   - A network of several stacks, or an external network, becomes a shared network in cluster.yaml.
//   - Any other network is replaced by a network of its deployment.
func (f *fleet) shareNetworks() {
	users := map[string][]networkUse{} // by name on the engine
	for _, d := range f.deployments {
		for _, key := range slices.Sorted(maps.Keys(d.model.Networks)) {
			name := d.model.Networks[key].Name
			users[name] = append(users[name], networkUse{d, key})
		}
	}
	staying := f.staying()
	for _, name := range slices.Sorted(maps.Keys(users)) {
		n, drivers := sharedNetwork{name: name, declared: len(users[name]) > 1}, []string{}
		for _, u := range users[name] {
			declared := u.deployment.model.Networks[u.key]
			n.declared, n.internal, drivers = n.declared || bool(declared.External), n.internal || declared.Internal, append(drivers, declared.Driver)
		}
		if f.Host != nil {
			n.internal, drivers = n.internal || f.Host.Networks[name].Internal, append(drivers, f.Host.Networks[name].Driver)
		}
		local := name == "bridge" || name == "host" || slices.ContainsFunc(staying, func(c Container) bool { return slices.Contains(c.Networks, name) }) ||
			slices.ContainsFunc(drivers, func(driver string) bool { return driver != "" && driver != "bridge" && driver != "overlay" })
		if !local {
			f.shared = append(f.shared, n)
		}
		for _, u := range users[name] {
			if (local || n.declared) && !bool(u.deployment.model.Networks[u.key].External) {
				u.deployment.override.Networks[u.key] = replace[existing]{existing{External: true, Name: name}}
			}
		}
		if local {
			f.todo = append(f.todo, "network "+name+" stays a Docker network of this node, so JACO neither creates it nor extends it to other nodes")
		}
	}
}
