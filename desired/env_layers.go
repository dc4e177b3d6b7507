package desired

import (
	"bytes"
	"maps"
	"path"
	"slices"
)

// envLayers returns the files that supply the variables of an env file. The files for ${VAR} and
// for image tags are merged. The environment's version of any other file replaces the shared file.
func (c *compilation) envLayers(name string) []string {
	if name == defaultEnvironment || name == ImagesFile || slices.Contains(c.variablesFiles, name) {
		return c.fsys.layers(name)
	}
	return []string{c.fsys.resolve(name)}
}

// readEnv reads and parses an env file in the folder. Problems in its content are added to the
// report under the file's name. It returns an error only if the file cannot be read.
func (c *compilation) readEnv(name string, from envSource) (map[string]string, error) {
	name = path.Clean(name)
	if values, read := c.layeredValues[name]; read && !from.raw {
		return values, nil // a second expansion could give a variable a second value
	}
	layers := c.envLayers(name)
	if len(layers) == 1 {
		return c.readEnvLayer(layers[0], from, c.layerReport(layers[0]))
	}
	if !c.legacy && !from.raw {
		from.overrides = c.environmentValues(layers, from)
	}
	shared, own, err := c.readEnvLayers(layers, from, c.rep)
	if err != nil {
		return nil, err
	}
	maps.Copy(shared, own)
	return shared, nil
}

// readEnvLayers parses a shared file and the environment's file, which can refer to the shared variables.
func (c *compilation) readEnvLayers(layers []string, from envSource, rep *report) (shared, own map[string]string, err error) {
	if shared, err = c.readEnvLayer(layers[0], from, rep.forFile(path.Join(c.prefix, layers[0]))); err != nil {
		return nil, nil, err
	}
	before := map[string]string{}
	maps.Copy(before, from.before)
	maps.Copy(before, shared)
	from.before, from.overrides = before, nil
	own, err = c.readEnvLayer(layers[1], from, rep.forFile(path.Join(c.prefix, layers[1])))
	return shared, own, err
}

// maxLayerRounds limits how often a chain of variables may alternate between the two files.
const maxLayerRounds = 6

// environmentValues returns the final values of the environment's file. Each file can refer to the other,
// so it parses both until the values stop changing. For example, a shared URL=//${HOST} gets the environment's HOST.
func (c *compilation) environmentValues(layers []string, from envSource) map[string]string {
	defer func(spent int) { c.expander.spent, c.expander.lenient = spent, false }(c.expander.spent)
	c.expander.lenient = true
	for range maxLayerRounds {
		_, own, err := c.readEnvLayers(layers, from, c.rep.withLists(new(Problems), new([]Note)))
		if err != nil || maps.Equal(own, from.overrides) {
			return own
		}
		from.overrides = own
	}
	c.layerReport(layers[1]).addf(0, "", "variables of this file and of the shared %s refer to each other in a cycle; give one of them a literal value", layers[0])
	return nil
}

// readEnvLayer reads and parses one of the files that envLayers returned.
func (c *compilation) readEnvLayer(name string, from envSource, rep *report) (map[string]string, error) {
	data, known := c.envFiles[name]
	if !known {
		var err error
		if data, err = readFile(c.fsys.folder, name); err != nil {
			return nil, err
		}
		c.envFiles[name] = data
	}
	if !c.budget.spend(1+bytes.Count(data, []byte("\n")), variableCost) || !c.budget.spend(len(data), 1) {
		return nil, errOverBudget
	}
	if err := c.expander.spend(len(data)); err != nil {
		rep.addf(0, "", "%s", err)
		return map[string]string{}, nil
	}
	if line := notUTF8(withoutComments(data)); line > 0 { // not a compile error, because earlier versions accepted it
		c.needs = append(c.needs, Need{Privilege: forbidden, File: sanitize(rep.file), Line: line, Why: saveAsUTF8})
	}
	return parseEnv(data, rep, c.expander, from), nil
}

// noteUnmergedMount warns that a mounted env file does not include the shared variables.
func (b *builder) noteUnmergedMount(name string) {
	if layers := b.envLayers(name); len(layers) > 1 {
		b.fileReport(name).notef(0, "", "mounted without the variables of the shared %s, because mounted files are not merged; use env_file to get both", layers[0])
	}
}
