package signature

import (
	"bytes"
	"encoding/base64"
)

// The first and last lines of armored OpenPGP and SSH signatures.
const (
	pgpBegin = "-----BEGIN PGP SIGNATURE-----\n"
	pgpEnd   = "-----END PGP SIGNATURE-----\n"
	sshBegin = "-----BEGIN SSH SIGNATURE-----\n"
	sshEnd   = "-----END SSH SIGNATURE-----\n"
)

// maxSignatureSize is the maximum size of an armored signature in bytes. An RSA-8192 signature
// takes less than 4 KiB.
const maxSignatureSize = 16 << 10

// armorForm defines the exact encoding of an armored signature.
type armorForm struct {
	begin, end string // first and last line, with their newline
	columns    int    // length of every base64 line but the last
	blankLine  bool   // a blank line follows the first line
	closing    bool   // a blank line follows the last line
	checksum   bool   // a CRC-24 line precedes the last line
	rule       string // describes the form in error messages
}

// sshArmor returns the form that ssh-keygen writes.
func sshArmor() armorForm {
	return armorForm{
		begin: sshBegin, end: sshEnd, columns: 70,
		rule: "ssh-keygen's format (lines of 70 characters and nothing else)",
	}
}

// gitlabArmor returns the form of GitLab's SSH signatures.
func gitlabArmor() armorForm {
	return armorForm{
		begin: sshBegin, end: sshEnd, columns: 64, closing: true,
		rule: "GitLab's format (lines of 64 characters)",
	}
}

// pgpArmor returns the form that GnuPG writes without --comment and --emit-version.
func pgpArmor() armorForm {
	return armorForm{
		begin: pgpBegin, end: pgpEnd, columns: 64, blankLine: true, checksum: true,
		rule: "gpg's format (a blank line, lines of 64 characters and a correct checksum)",
	}
}

// githubArmor returns the form of GitHub's OpenPGP signatures.
func githubArmor() armorForm {
	f := pgpArmor()
	f.closing, f.rule = true, "GitHub's format (a blank line after BEGIN, lines of 64 characters and a correct checksum)"
	return f
}

// hasForgeArmor reports whether an armored signature ends with a blank line. Only forges, such as
// GitHub and GitLab, write that line.
func hasForgeArmor(armored []byte) bool { return bytes.HasSuffix(armored, []byte("\n\n")) }

// decode returns the data inside the armor. It re-encodes the data and compares the result with the
// input, which rejects any variation that a lenient parser would ignore.
func (f armorForm) decode(armored []byte) ([]byte, error) {
	if len(armored) > maxSignatureSize {
		return nil, badSignature("the armored signature has %d bytes, the limit is %d", len(armored), maxSignatureSize)
	}
	body, ok := bytes.CutPrefix(armored, []byte(f.begin))
	if !ok {
		return nil, badSignature("armor does not start with a BEGIN line")
	}
	if f.closing {
		body = bytes.TrimSuffix(body, []byte("\n"))
	}
	body, ok = bytes.CutSuffix(body, []byte(f.end))
	if !ok {
		return nil, badSignature("armor does not end with an END line: there is trailing data or a second signature")
	}
	if bytes.Contains(body, []byte("-----")) {
		return nil, badSignature("more than one armored block")
	}
	if bytes.Contains(body, []byte(":")) {
		return nil, badSignature("armor with headers, such as Version or Comment, is not canonical")
	}
	if f.checksum {
		// The checksum is the last line, "=" and four characters.
		last := bytes.LastIndexByte(bytes.TrimSuffix(body, []byte("\n")), '\n')
		if last < 0 || body[last+1] != '=' {
			return nil, badSignature("armor without its checksum line is not canonical")
		}
		body = body[:last+1]
	}
	data, err := base64.StdEncoding.Strict().DecodeString(string(body))
	if err != nil {
		return nil, badSignature("armor: %v", err)
	}
	if !bytes.Equal(f.encode(data), armored) {
		if f.closing {
			return nil, badSignature("trailing data: a blank line at the end is allowed only in %s", f.rule)
		}
		return nil, badSignature("armor is not canonical: expected %s", f.rule)
	}
	return data, nil
}

// encode returns data armored in this form.
func (f armorForm) encode(data []byte) []byte {
	text := base64.StdEncoding.EncodeToString(data)
	out := make([]byte, 0, len(f.begin)+len(text)+len(text)/f.columns+len(f.end)+8)
	out = append(out, f.begin...)
	if f.blankLine {
		out = append(out, '\n')
	}
	for len(text) > 0 {
		n := min(f.columns, len(text))
		out = append(append(out, text[:n]...), '\n')
		text = text[n:]
	}
	if f.checksum {
		sum := crc24(data)
		out = append(out, '=')
		out = base64.StdEncoding.AppendEncode(out, []byte{byte(sum >> 16), byte(sum >> 8), byte(sum)})
		out = append(out, '\n')
	}
	out = append(out, f.end...)
	if f.closing {
		out = append(out, '\n')
	}
	return out
}

// crc24 is OpenPGP's armor checksum (RFC 9580, section 6.1.1).
func crc24(data []byte) uint32 {
	const start, polynomial = 0xb704ce, 0x1864cfb
	sum := uint32(start)
	for _, b := range data {
		sum ^= uint32(b) << 16
		for range 8 {
			sum <<= 1
			if sum&0x1000000 != 0 {
				sum ^= polynomial
			}
		}
	}
	return sum
}
