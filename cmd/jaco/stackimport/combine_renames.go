package stackimport

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// renames is the part of the generated compose file that keeps the members' networks and volumes apart. If two
// members use one key for different objects, each gets the key PROJECT-KEY.
type renames struct {
	Services map[string]*renamedUses `yaml:"services,omitempty"`
	Volumes  map[string]declaration  `yaml:"volumes,omitempty"`
	Networks map[string]declaration  `yaml:"networks,omitempty"`
}

// renamedUses makes a service use the new keys.
type renamedUses struct {
	Networks map[string]*yaml.Node       `yaml:"networks,omitempty,flow"`
	Volumes  []types.ServiceVolumeConfig `yaml:"volumes,omitempty"`
}

// declaration declares a renamed network or volume. It has no driver options, because they may hold a secret.
type declaration struct {
	Name     string `yaml:"name,omitempty"`
	External bool   `yaml:"external,omitempty"`
	Internal bool   `yaml:"internal,omitempty"`
}

func (r *renames) service(name string) *renamedUses {
	if r.Services == nil {
		r.Services = map[string]*renamedUses{}
	}
	if r.Services[name] == nil {
		r.Services[name] = &renamedUses{Networks: map[string]*yaml.Node{}}
	}
	return r.Services[name]
}

// explicitName returns the name of a network or volume on the engine, or "" if Compose has derived it from the key.
func explicitName(member *stack, key, name string) string {
	if name == member.project+"_"+key {
		return ""
	}
	return name
}

// separateNetworks renames the networks whose key means different networks in different members.
func (c *combination) separateNetworks() {
	c.renames.Networks = map[string]declaration{}
	for _, member := range c.members {
		for _, key := range slices.Sorted(maps.Keys(member.model.Networks)) {
			n, renamed := member.model.Networks[key], member.project+"-"+key
			isAmbiguous := slices.ContainsFunc(c.members, func(other *stack) bool {
				theirs, declared := other.model.Networks[key]
				return declared && theirs.Name != n.Name
			})
			if !isAmbiguous {
				n.External = n.External || c.model.Networks[key].External
				c.model.Networks[key] = n
				continue
			}
			plain := types.NetworkConfig{Name: n.Name, External: n.External, Internal: n.Internal}
			if n.Driver == "bridge" {
				plain.Driver = n.Driver
			}
			if _, taken := c.model.Networks[renamed]; taken || !reflect.DeepEqual(n, plain) {
				c.conflictf("two of them have a network %s; rename it in one stack", key)
				return
			}
			delete(c.model.Networks, key)
			delete(c.written.Networks, key)
			c.model.Networks[renamed], c.written.Networks[renamed] = n, n
			c.renames.Networks[renamed] = declaration{Name: explicitName(member, key, n.Name), External: bool(n.External), Internal: n.Internal}
			if n.External {
				c.renames.Networks[renamed] = declaration{Name: n.Name, External: true}
			}
			c.renameAttachments(member, key, renamed)
		}
	}
}

func (c *combination) renameAttachments(member *stack, key, renamed string) {
	for _, name := range member.model.ServiceNames() {
		attachment, attached := c.model.Services[name].Networks[key]
		if !attached {
			continue
		}
		for _, project := range []*types.Project{c.model, c.written} {
			service := project.Services[name]
			service.Networks = maps.Clone(service.Networks)
			delete(service.Networks, key)
			service.Networks[renamed], project.Services[name] = attachment, service
		}
		networks := c.renames.service(name).Networks
		networks[key], networks[renamed] = resetValue(), &yaml.Node{}
		if err := networks[renamed].Encode(cmp.Or(attachment, &types.ServiceNetworkConfig{})); err != nil {
			c.failf("encode network %s of service %s: %v", key, name, err)
		}
	}
}

// separateVolumes renames the volumes whose key means different volumes in different members.
func (c *combination) separateVolumes() {
	c.renames.Volumes = map[string]declaration{}
	for _, member := range c.members {
		for _, key := range slices.Sorted(maps.Keys(member.model.Volumes)) {
			v, renamed := member.model.Volumes[key], member.project+"-"+key
			isAmbiguous := slices.ContainsFunc(c.members, func(other *stack) bool {
				theirs, declared := other.model.Volumes[key]
				return declared && theirs.Name != v.Name
			})
			if !isAmbiguous {
				continue
			}
			plain := types.VolumeConfig{Name: v.Name, External: v.External}
			if v.Driver == "local" {
				plain.Driver = v.Driver
			}
			if _, taken := c.model.Volumes[renamed]; taken || !reflect.DeepEqual(v, plain) {
				c.conflictf("two of them have a volume %s; rename it in one stack, and keep its data with `name: %s`", key, v.Name)
				return
			}
			delete(c.model.Volumes, key)
			c.model.Volumes[renamed] = v
			c.renames.Volumes[renamed] = declaration{Name: explicitName(member, key, v.Name)}
			if v.External {
				c.renames.Volumes[renamed] = declaration{Name: v.Name, External: true}
			}
			c.renameMounts(member, key, renamed)
		}
	}
}

func (c *combination) renameMounts(member *stack, key, renamed string) {
	for _, name := range member.model.ServiceNames() {
		service := c.model.Services[name]
		service.Volumes = slices.Clone(service.Volumes)
		for i, v := range service.Volumes {
			if v.Type != types.VolumeTypeVolume || v.Source != key {
				continue
			}
			service.Volumes[i].Source = renamed
			v.Source, v.Target = renamed, cmp.Or(member.sources.targets[[2]string{name, v.Target}], v.Target)
			uses := c.renames.service(name)
			uses.Volumes = append(uses.Volumes, v)
		}
		c.model.Services[name] = service
	}
}
