package desired

import (
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
)

// Docker Compose applies a variable to every image that uses it. ImagesFile may have less trusted
// signers than the compose file, so JACO applies its variables only to services that opt in with
// x-jaco-update. This file finds the images for which that makes a difference.

// variableReference matches $$, and the start of $VAR or ${VAR…}.
var variableReference = regexp.MustCompile(`\$\$|\$\{?([A-Za-z_][A-Za-z0-9_]*)`)

// serviceImage is the image field of a service.
type serviceImage struct {
	service string
	*value
	// excluded lists the variables that the image uses, but does not take from ImagesFile.
	excluded []string
}

// serviceImages returns the images of all services, sorted by service.
func (c *compilation) serviceImages(tree *value) []serviceImage {
	var images []serviceImage
	for _, e := range sortedEntries(tree.child("services")) {
		image := serviceImage{service: e.key, value: e.value.child("image")}
		if image.value == nil {
			continue
		}
		for _, match := range variableReference.FindAllStringSubmatch(image.template, MaxReferences) {
			if name := match[1]; name != "" && name != image.variable && !c.interpolatesImagesFile(image.line, name) {
				image.excluded = append(image.excluded, name)
			}
		}
		images = append(images, image)
	}
	return images
}

// interpolatesImagesFile reports whether a variable on the given line has its value from ImagesFile
// because the deployment uses that file in place of .env.
func (c *compilation) interpolatesImagesFile(line int, variable string) bool {
	if !c.usesImagesFileAsEnv() {
		return false
	}
	tag, set := c.imageVariables()[variable]
	return set && c.sourceOf(line).variables[variable] == tag.value
}

// usesImagesFileAsEnv reports whether the deployment reads ImagesFile as an ordinary env file.
func (c *compilation) usesImagesFileAsEnv() bool {
	_, read := c.envFiles[c.fsys.resolve(ImagesFile)]
	return read
}

// sharedTags returns the value of Deployment.SharedTags.
func (c *compilation) sharedTags() map[string]string {
	if !c.usesImagesFileAsEnv() {
		return nil
	}
	tags := map[string]string{}
	for name, variable := range c.imageVariables() {
		tags[name] = variable.value
	}
	return tags
}

// imageVariable is an assignment in ImagesFile.
type imageVariable struct {
	value string
	file  string // relative to the deployment's folder
	line  int
}

// imageVariables returns the assignments in ImagesFile. Unlike imageTags it accepts any value,
// because an invalid file is an error only if a service has x-jaco-update.
func (c *compilation) imageVariables() map[string]imageVariable {
	if c.assignments != nil {
		return c.assignments
	}
	c.assignments = map[string]imageVariable{}
	for _, layer := range c.fsys.layers(ImagesFile) {
		data, _ := readFile(c.fsys.folder, layer) // imageTags reports an unreadable file if a service needs it
		number := 0
		for line := range strings.Lines(string(data)) {
			number++
			values := map[string]string{}
			_ = ReadEnvFile([]byte(line), "", values, func(string) (string, bool) { return "", false }) // imageTags reports it
			for name, value := range values {
				c.assignments[name] = imageVariable{value, layer, number}
			}
		}
	}
	return c.assignments
}

// updateConflict returns the value for ImageUpdate.Conflict.
func updateConflict(u ImageUpdate, images []serviceImage) string {
	tag, _, _ := strings.Cut(u.Value, "@")
	for _, other := range images {
		name, value := splitImage(other.text)
		otherTag, _, _ := strings.Cut(value, "@")
		switch {
		case slices.Contains(other.excluded, u.Variable):
			return fmt.Sprintf("services %s and %s share %s, and service %s would keep its old image; %s",
				u.Service, other.service, u.Variable, other.service, other.remedy(u.Variable))
		case other.variable == u.Variable && (name != u.Image || otherTag != tag):
			return fmt.Sprintf("services %s and %s share %s, but use different images (%s and %s), and a digest belongs to one image; "+
				"give each service its own variable",
				u.Service, other.service, u.Variable, strings.TrimSuffix(u.Image+":"+tag, ":"), strings.TrimSuffix(name+":"+otherTag, ":"))
		}
	}
	return ""
}

// remedy describes how to make the image take a variable from ImagesFile.
func (i serviceImage) remedy(variable string) string {
	if parts := imageWithVariable.FindStringSubmatch(i.template); parts != nil && parts[2]+parts[3] == variable {
		return "add `x-jaco-update: {tag: manual}` to the service, or give it its own variable"
	}
	return fmt.Sprintf("write the image as NAME:${%s} and add `x-jaco-update: {tag: manual}` to the service, or give it its own variable", variable)
}

// maxUnusedVariables limits the notes about unused variables, so that a signer of ImagesFile cannot
// displace the deployment's other notes.
const maxUnusedVariables = 20

// noteImageVariables adds a note for each image that does not get a variable of ImagesFile, for
// each variable that the bot cannot update, and for each variable that no image uses.
func (b *builder) noteImageVariables() {
	variables, images := b.imageVariables(), b.serviceImages(b.tree)
	used, owners := map[string]bool{PreviewVariable: b.preview != nil}, map[string]serviceImage{}
	for _, image := range images {
		if image.variable == "" {
			continue
		}
		used[image.variable] = true
		if owner, shared := owners[image.variable]; shared {
			b.noteSharedDigest(owner, image)
		} else {
			owners[image.variable] = image
		}
	}
	for _, image := range images {
		for _, name := range image.excluded {
			_, set := variables[name]
			if _, owned := owners[name]; set || owned {
				used[name] = true
				add := b.notef
				if owned { // such as a migration that would stay behind its application
					add = b.warnf
				}
				add([]string{"services", image.service, "image"}, "does not take %s from %s, which sets only the tags of services with x-jaco-update; %s",
					name, ImagesFile, image.remedy(name))
			}
		}
	}
	if b.usesImagesFileAsEnv() {
		return
	}
	unused := slices.DeleteFunc(slices.Sorted(maps.Keys(variables)), func(name string) bool { return used[name] })
	for _, name := range unused[:min(len(unused), maxUnusedVariables)] {
		b.layerReport(variables[name].file).notef(variables[name].line, "",
			"%s is ignored: no image has it as its tag; write an image as NAME:${%[1]s} and add `x-jaco-update: {tag: manual}` to its service, or remove the line",
			display.Shorten(name, maxQuoted))
	}
}

// noteSharedDigest adds a note if two services with different images take their tags from one
// variable, and that variable has a digest or would get a digest from the bot.
func (b *builder) noteSharedDigest(first, second serviceImage) {
	manual := func(i serviceImage) bool {
		tag := b.tree.child("services").child(i.service).child("x-jaco-update").child("tag")
		return tag == nil || tag.text == updateManual
	}
	if manual(first) && manual(second) && !strings.Contains(b.tags[first.variable], "@") {
		return
	}
	u := ImageUpdate{Service: first.service, Variable: first.variable}
	u.Image, u.Value = splitImage(first.text)
	if conflict := updateConflict(u, []serviceImage{second}); conflict != "" {
		b.notef([]string{"services", second.service, "image"}, "%s", conflict)
	}
}

// ImageSource describes where the image of a service is written.
type ImageSource struct {
	Service string
	File    string // path inside the repository
	// Updated is set if the service has x-jaco-update.
	Updated bool
}

// ImageSources returns the source of each service's image. See ImageVariables for the parameters.
func ImageSources(fsys fs.FS, name, prefix, environment string) (sources []ImageSource, err error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	_, _, tree, err := c.read()
	if err != nil {
		return nil, err
	}
	for _, image := range c.serviceImages(tree) {
		updated := tree.child("services").child(image.service).get("x-jaco-update") != nil
		sources = append(sources, ImageSource{Service: image.service, File: c.sourceOf(image.line).file, Updated: updated})
	}
	return sources, nil
}
