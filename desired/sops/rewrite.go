package sops

import (
	"bytes"
	"crypto/cipher"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxCommentTrials limits the number of comments times the number of places where a comment can be.
const maxCommentTrials = 1_000_000

var (
	sealedText = regexp.MustCompile(strings.Trim(sealedForm.String(), "^$"))
	// yamlMetadata matches the top-level key "sops" and the lines up to the next key.
	yamlMetadata = regexp.MustCompile(`(?m)^["']?sops["']?:.*\n(([ #\r].*)?(\n|\z))*`)
)

// HasDataKey reports whether the file was written with a data key. It does not verify the values.
func (f *File) HasDataKey(dataKey []byte) bool {
	d, err := newDecrypter(dataKey, &f.meta)
	if err == nil {
		_, err = d.open(f.meta.mac, f.meta.macPlace())
	}
	return err == nil
}

// Rewrite returns a file with the envelope's data key and age entries. It keeps the values, comments and other metadata. The
// data key must be oldKey or a new key, and a file with other keys than age must keep oldKey.
func Rewrite(name string, data, oldKey []byte, envelope Envelope) ([]byte, error) {
	f, err := Parse(name, data)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(oldKey, envelope.DataKey) {
		if data, err = f.replaceCiphertexts(data, oldKey, envelope); err != nil {
			return nil, err
		}
	}
	if data, err = replaceAgeEntries(f.format, data, envelope.Keys); err != nil {
		return nil, err
	}
	if f, err = Parse(name, data); err != nil {
		return nil, err
	}
	if !slices.Equal(f.WrappedKeys(), envelope.Keys) {
		return nil, fmt.Errorf("%w: the metadata has another layout than SOPS writes", ErrUnsupported)
	}
	if _, err := f.Decrypt(envelope.DataKey); err != nil {
		return nil, err
	}
	return data, nil
}

// replaceCiphertexts encrypts each value, each comment and the MAC with a new data key. They keep their nonces, so that a
// review does not report them as changed.
func (f *File) replaceCiphertexts(data, oldKey []byte, envelope Envelope) ([]byte, error) {
	old, err := newDecrypter(oldKey, &f.meta)
	if err != nil {
		return nil, err
	}
	next, err := newDecrypter(envelope.DataKey, &f.meta)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithNonceSize(next.block, ivBytes)
	if err != nil {
		return nil, err
	}
	valuePlaces, commentPlaces := f.places()
	if bytes.Count(data, []byte("type:comment]"))*len(commentPlaces) > maxCommentTrials {
		return nil, fmt.Errorf("%w: too many comments and nested values", ErrUnsupported)
	}
	envelope.usedNonces = map[string]bool{}
	replacements := map[string]string{}
	for _, match := range sealedText.FindAllStringSubmatch(string(data), -1) {
		text, nonce, kind := match[0], match[2], match[4]
		if replacements[text] != "" { // equal items of a list can have one ciphertext
			continue
		}
		replacements[text] = text // like SOPS, treat a comment that does not decrypt as plaintext
		places := []string{valuePlaces[text]}
		if kind == "comment" {
			places = commentPlaces
		}
		for _, place := range places {
			plain, wrongPlace := old.openBytes(match, place)
			if wrongPlace != nil {
				continue
			}
			if replacements[text], err = encryptValue(gcm, envelope.nonceSource(nonce), string(plain), kind, place); err != nil {
				return nil, err
			}
			break
		}
	}
	return sealedText.ReplaceAllFunc(data, func(text []byte) []byte { return []byte(replacements[string(text)]) }), nil
}

// places returns the authenticated data of each value by its ciphertext. A comment is bound to its mapping or list, which
// Parse does not record, so the second result has the places of all mappings and lists.
func (f *File) places() (ofValues map[string]string, ofComments []string) {
	ofValues = map[string]string{f.meta.mac: f.meta.macPlace()}
	parents := map[string]bool{":": true}
	var visit func(value any, place string)
	visit = func(value any, place string) {
		switch v := value.(type) {
		case string:
			ofValues[v] = place
		case branch:
			parents[place] = true
			for _, child := range v {
				visit(child.value, place+child.key+":")
			}
		case sequence:
			parents[place] = true
			for _, element := range v {
				visit(element, place)
			}
		}
	}
	visit(f.root, "")
	return ofValues, slices.Sorted(maps.Keys(parents))
}

// replaceAgeEntries replaces the age entries in the text of a file that Parse accepts.
func replaceAgeEntries(format Format, data []byte, keys []WrappedKey) ([]byte, error) {
	if format == Dotenv {
		lines := slices.Collect(bytes.Lines(data))
		isEntry := func(line []byte) bool { return bytes.HasPrefix(line, []byte(dotenvPrefix+"age__")) }
		first := slices.IndexFunc(lines, isEntry)
		entries, err := writeFile(Dotenv, nil, keys, nil)
		return slices.Concat(slices.Insert(slices.DeleteFunc(lines, isEntry), first, entries)...), err
	}
	read := readJSON
	if format == YAML {
		read = readYAML
	}
	values, meta, err := splitMetadata(read(data))
	if err != nil {
		return nil, err
	}
	meta = slices.DeleteFunc(meta, func(it item) bool { return it.key == "age" })
	if format != YAML || !yamlMetadata.Match(data) && !HasComments(data) {
		return writeFile(format, values, keys, meta)
	}
	section, err := writeFile(YAML, nil, keys, meta)
	return yamlMetadata.ReplaceAllLiteral(data, section), err
}
