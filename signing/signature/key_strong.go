package signature

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	openpgp "github.com/ProtonMail/go-crypto/openpgp/v2"
)

// StrongKeys removes weak OpenPGP keys from key material. Forges publish their old signing keys
// together with the current key, and a single weak key makes ParseKeys fail. Material without weak
// keys is returned unchanged. If no key remains, the error wraps ErrWeakKey.
func StrongKeys(material []byte) ([]byte, error) {
	_, refused := ParseKeys(material)
	if !errors.Is(refused, ErrWeakKey) {
		return material, refused
	}
	var strong bytes.Buffer
	for rest := material; len(rest) > 0; {
		line, after, _ := bytes.Cut(rest, []byte("\n"))
		if string(bytes.TrimSpace(line)) != pgpKeyBegin {
			strong.Write(rest[:len(rest)-len(after)])
			rest = after
			continue
		}
		block, _, after := cutKeyBlock(rest)
		if err := writeStrong(&strong, block); err != nil {
			return nil, fmt.Errorf("openpgp key block: %w", err)
		}
		rest = after
	}
	if len(bytes.TrimSpace(strong.Bytes())) == 0 {
		return nil, refused
	}
	_, err := ParseKeys(strong.Bytes())
	return strong.Bytes(), err
}

// writeStrong writes a copy of an armored key block without its weak keys. It writes nothing if all
// keys are weak.
func writeStrong(to *bytes.Buffer, block []byte) error {
	decoded, err := armor.Decode(bytes.NewReader(block))
	if err != nil {
		return err
	}
	var raw bytes.Buffer
	for packets := packet.NewReader(decoded.Body); ; {
		entity, err := openpgp.ReadEntity(packets)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if _, err := newPGPKey(entity); errors.Is(err, ErrWeakKey) {
			continue
		}
		if err := entity.Serialize(&raw); err != nil {
			return err
		}
	}
	if raw.Len() == 0 {
		return nil
	}
	w, err := armor.Encode(to, openpgp.PublicKeyType, nil)
	if err != nil {
		return err
	}
	_, err = w.Write(raw.Bytes())
	err = errors.Join(err, w.Close())
	to.WriteByte('\n')
	return err
}
