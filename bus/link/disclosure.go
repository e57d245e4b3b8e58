package link

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// A disclosure gives a password to an acceptor that has only its hash:
//
//	number of blocks 1 | AES-256-CTR(length 2 | password | zeros to the end of the block)
//
// The key derives from the exchange's secret and the hash, and encrypts one message. The hash also authenticates the result.
const (
	disclosureBlock = 256 // hides the password's length
	maxDisclosed    = 255*disclosureBlock - 2
)

func (k keys) maskDisclosure(b []byte, hash [sha256.Size]byte) {
	k.secret = slices.Concat(k.secret, hash[:])
	block, err := aes.NewCipher(k.derive("disclosure"))
	if err != nil {
		panic("link: " + err.Error()) // only for another key length
	}
	cipher.NewCTR(block, make([]byte, aes.BlockSize)).XORKeyStream(b, b)
}

func (k keys) disclose(w io.Writer, p Password) error {
	if len(p.Text) > maxDisclosed {
		return fmt.Errorf("link: the password has more than %d bytes", maxDisclosed)
	}
	blocks := (2 + len(p.Text) + disclosureBlock - 1) / disclosureBlock
	message := make([]byte, 1+blocks*disclosureBlock)
	message[0] = byte(blocks)
	binary.BigEndian.PutUint16(message[1:], uint16(len(p.Text)))
	copy(message[3:], p.Text)
	k.maskDisclosure(message[1:], p.Hash)
	if _, err := w.Write(message); err != nil {
		return fmt.Errorf("link: disclosure: %w", err)
	}
	return nil
}

// disclosed reports whether the dialer sends the password that has the hash. A dialer that has none to send hangs up.
func (k keys) disclosed(r io.Reader, hash [sha256.Size]byte) bool {
	var blocks [1]byte
	if _, err := io.ReadFull(r, blocks[:]); err != nil || blocks[0] == 0 {
		return false
	}
	b := make([]byte, int(blocks[0])*disclosureBlock)
	if _, err := io.ReadFull(r, b); err != nil {
		return false
	}
	k.maskDisclosure(b, hash)
	n := int(binary.BigEndian.Uint16(b))
	return n <= len(b)-2 && sha256.Sum256(b[2:2+n]) == hash
}
