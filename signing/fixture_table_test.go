package signing

import "github.com/jaco-sh/jaco/signing/signature"

import "slices"

// fixture describes a commit in testdata/fixtures, with the expected results of this package and of
// git.
type fixture struct {
	name string
	want error      // nil if accepted
	text string     // part of the error
	git  gitVerdict // the result of git verify-commit
	why  string     // explains the difference; set only if the results differ
}

// fixtureTable lists every fixture. This package is deliberately stricter than git, and never more
// lenient.
func fixtureTable() []fixture {
	return slices.Concat(agreedFixtures(), weakFixtures(), malleableFixtures(), malformedFixtures())
}

// agreedFixtures returns the fixtures on which git and this package agree.
func agreedFixtures() []fixture {
	return []fixture{
		{name: "openpgp-ed25519", git: gitAccepts},
		{name: "openpgp-rsa3072", git: gitAccepts},
		{name: "openpgp-nistp256", git: gitAccepts},
		{name: "openpgp-subkey", git: gitAccepts},
		{name: "ssh-ed25519", git: gitAccepts},
		{name: "ssh-ecdsa-p256", git: gitAccepts},
		{name: "ssh-rsa3072", git: gitAccepts},
		{name: "ssh-sha256", git: gitAccepts},
		{name: "merge", git: gitAccepts},
		{name: "mergetag", git: gitAccepts},
		{name: "encoding", git: gitAccepts},
		{name: "unsigned", want: ErrUnsigned, git: gitRefuses},
		{name: "stripped", want: ErrUnsigned, git: gitRefuses},
		{name: "ssh-unknown", want: ErrUnknownKey, text: "ssh-ed25519 SHA256:", git: gitRefuses},
		{name: "openpgp-unknown", want: ErrUnknownKey, text: "openpgp ", git: gitRefuses},
		{name: "tampered-tree", want: signature.ErrBadSignature, text: "the signature does not match the content", git: gitRefuses},
		{name: "tampered-message", want: signature.ErrBadSignature, text: "the signature does not match the content", git: gitRefuses},
		{name: "tampered-author", want: signature.ErrBadSignature, text: "the signature does not match the content", git: gitRefuses},
		{name: "tampered-message-openpgp", want: signature.ErrBadSignature, text: "the signature does not match the content", git: gitRefuses},
		{name: "swapped-signature", want: signature.ErrBadSignature, text: "the signature does not match the content", git: gitRefuses},
		{name: "ssh-wrong-namespace", want: signature.ErrBadSignature, text: "namespace \"file\"", git: gitRefuses},
		{name: "openpgp-revoked", want: ErrKeyRevoked, text: "contains a revocation", git: gitRefuses},
		{name: "openpgp-two-packets", want: signature.ErrBadSignature, text: "second signature", git: gitRefuses},
		{name: "short-tree-id", want: ErrMalformed, text: "header line 1", git: gitRefuses},
	}
}

// weakFixtures returns the fixtures with a weak algorithm, or a weak or expired key.
func weakFixtures() []fixture {
	const present = "older versions of git refuse an expired key, recent ones accept it; we judge by the present time, since the signature's own time is its maker's choice"
	return []fixture{
		{name: "openpgp-expired", want: ErrKeyExpired, text: "2025-03-01", git: gitDiffers, why: present},
		{name: "openpgp-backdated", want: ErrKeyExpired, text: "2025-03-01", git: gitDiffers, why: present},
		{name: "openpgp-sha1", want: signature.ErrBadSignature, text: "SHA-1", git: gitAccepts,
			why: "collisions in SHA-1 are affordable, gpg takes it for data signatures"},
		{name: "openpgp-rsa2048", want: ErrUnknownKey, text: "openpgp ", git: gitAccepts,
			why: "RSA under 3072 bits is no key for us: ParseKeys refuses it, so no keyring holds it"},
		{name: "openpgp-dsa", want: signature.ErrBadSignature, text: "DSA", git: gitAccepts, why: "DSA is refused"},
		{name: "openpgp-text", want: signature.ErrBadSignature, text: "type 0x01", git: gitAccepts,
			why: "a text signature covers the payload with its line ends rewritten: other bytes than git's object"},
	}
}

// malleableFixtures returns the fixtures with a re-encoded valid signature. Each gives a signed
// commit a new id without access to the key.
func malleableFixtures() []fixture {
	const id = "the id could be changed without the key: "
	return []fixture{
		{name: "ssh-rewrapped", want: signature.ErrBadSignature, text: "lines of 70", git: gitAccepts,
			why: id + "other line lengths in the armor"},
		{name: "ssh-trailing-data", want: signature.ErrBadSignature, text: "trailing data", git: gitAccepts,
			why: id + "text behind the armor, which ssh-keygen ignores"},
		{name: "ssh-trailing-newline", want: signature.ErrBadSignature, text: "trailing data", git: gitAccepts,
			why: id + "an empty line behind the armor"},
		{name: "ssh-two-blocks", want: signature.ErrBadSignature, text: "more than one armored block", git: gitAccepts,
			why: id + "ssh-keygen looks at the first block only"},
		{name: "ssh-reserved", want: signature.ErrBadSignature, text: "reserved field", git: gitAccepts,
			why: id + "the reserved part is not signed"},
		{name: "openpgp-comment", want: signature.ErrBadSignature, text: "headers", git: gitAccepts,
			why: id + "armor headers are not signed"},
		{name: "openpgp-no-checksum", want: signature.ErrBadSignature, text: "checksum", git: gitAccepts,
			why: id + "the armor's checksum is optional for gpg"},
		{name: "openpgp-new-header", want: signature.ErrBadSignature, text: "packet header", git: gitAccepts,
			why: id + "the packet header has two formats"},
		{name: "openpgp-long-header", want: signature.ErrBadSignature, text: "length is not canonical", git: gitAccepts,
			why: id + "the packet length has several forms"},
		{name: "openpgp-unhashed", want: signature.ErrBadSignature, text: "unsigned OpenPGP subpackets", git: gitAccepts,
			why: id + "unhashed subpackets are not signed"},
		{name: "openpgp-digest-tag", want: signature.ErrBadSignature, text: "digest prefix", git: gitAccepts,
			why: id + "gpg does not compare the two bytes of the digest in the packet"},
		{name: "two-gpgsig-headers", want: ErrMalformed, text: "unexpected header \"gpgsig\"", git: gitAccepts,
			why: "git joins both headers, and ssh-keygen looks at the first block only"},
		{name: "junk-gpgsig-sha256", want: ErrMalformed, text: "\"gpgsig-sha256\"", git: gitAccepts,
			why: id + "git leaves this header out of the payload without a look at it"},
	}
}

// malformedFixtures returns the fixtures that are correctly signed, but have a malformed commit or
// a tree that must not be deployed.
func malformedFixtures() []fixture {
	const anyBytes = "git verify-commit checks the signature over whatever bytes; readers of the commit may see different things in it"
	const noTree = "git verify-commit does not look at the tree"
	return []fixture{
		{name: "duplicate-tree-header", want: ErrMalformed, text: "got \"tree\"", git: gitAccepts, why: anyBytes},
		{name: "no-author", want: ErrMalformed, text: "expected header \"author\"", git: gitAccepts, why: anyBytes},
		{name: "author-after-committer", want: ErrMalformed, text: "expected header \"author\"", git: gitAccepts,
			why: anyBytes},
		{name: "unknown-header", want: ErrMalformed, text: "unexpected header \"x-note\"", git: gitAccepts,
			why: anyBytes},
		{name: "padded-date", want: ErrMalformed, text: "seconds since 1970", git: gitAccepts, why: anyBytes},
		{name: "tampered-tree-object", want: ErrTampered, text: "the content hashes to", git: gitAccepts,
			why: noTree},
		{name: "tree-unsorted", want: ErrMalformed, text: "out of order", git: gitAccepts, why: noTree},
		{name: "tree-duplicate", want: ErrMalformed, text: "appears more than once", git: gitAccepts, why: noTree},
		{name: "tree-duplicate-apart", want: ErrMalformed, text: "appears more than once", git: gitAccepts, why: noTree},
		{name: "tree-dotdot", want: ErrMalformed, text: "are not allowed", git: gitAccepts, why: noTree},
		{name: "tree-dotgit", want: ErrMalformed, text: "refers to .git", git: gitAccepts, why: noTree},
		{name: "tree-slash", want: ErrMalformed, text: "a slash", git: gitAccepts, why: noTree},
		{name: "tree-mode", want: ErrMalformed, text: "not canonical", git: gitAccepts, why: noTree},
		{name: "tree-padded-mode", want: ErrMalformed, text: "not canonical", git: gitAccepts, why: noTree},
		{name: "tree-symlink", want: ErrNotPlain, text: "a symlink", git: gitAccepts, why: noTree},
		{name: "tree-submodule", want: ErrNotPlain, text: "a submodule", git: gitAccepts, why: noTree},
		{name: "tree-missing-blob", want: ErrNotFound, text: "blob 1111", git: gitAccepts, why: noTree},
	}
}
