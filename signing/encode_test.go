package signing

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// encodeCommit writes a decoded commit as git would.
func encodeCommit(c *Commit) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "tree %s\n", c.Tree)
	for _, parent := range c.Parents {
		fmt.Fprintf(&b, "parent %s\n", parent)
	}
	fmt.Fprintf(&b, "author %s\ncommitter %s\n", encodeIdent(c.Author), encodeIdent(c.Committer))
	if c.Encoding != "" {
		fmt.Fprintf(&b, "encoding %s\n", c.Encoding)
	}
	for _, tag := range c.MergeTags {
		b.WriteString(fold("mergetag", tag))
	}
	if c.Signature != nil {
		b.WriteString(fold("gpgsig", c.Signature))
	}
	return append(append(b.Bytes(), '\n'), c.Message...)
}

// encodeTag writes a decoded tag as git would.
func encodeTag(t *Tag) []byte {
	return fmt.Appendf(nil, "object %s\ntype %s\ntag %s\ntagger %s\n\n%s%s",
		t.Object, t.Type, t.Name, encodeIdent(t.Tagger), t.Message, t.Signature)
}

// encodeTree writes decoded entries as git would.
func encodeTree(entries []TreeEntry) []byte {
	var b bytes.Buffer
	for _, e := range entries {
		fmt.Fprintf(&b, "%o %s\x00%s", e.Mode, e.Name, e.ID[:])
	}
	return b.Bytes()
}

func encodeIdent(i Ident) string {
	zone, _ := i.Time.Zone()
	return fmt.Sprintf("%s <%s> %d %s", i.Name, i.Email, i.Time.Unix(), zone)
}

func fold(key string, lines []byte) string {
	text := strings.TrimSuffix(string(lines), "\n")
	return key + " " + strings.ReplaceAll(text, "\n", "\n ") + "\n"
}

func rawEntry(mode, name string) string {
	return mode + " " + name + "\x00" + strings.Repeat("\x11", 20)
}

// The first and last lines of armored signatures, and the first line of an OpenPGP key.
const (
	pgpBegin    = "-----BEGIN PGP SIGNATURE-----\n"
	pgpEnd      = "-----END PGP SIGNATURE-----\n"
	sshBegin    = "-----BEGIN SSH SIGNATURE-----\n"
	sshEnd      = "-----END SSH SIGNATURE-----\n"
	pgpKeyBegin = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
)

// armorSSH armors a signature as ssh-keygen does.
func armorSSH(raw []byte) []byte {
	out := []byte(sshBegin)
	for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, raw), 70) {
		out = append(append(out, line...), '\n')
	}
	return append(out, sshEnd...)
}
