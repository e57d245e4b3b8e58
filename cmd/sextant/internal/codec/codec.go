// Package codec compresses the files of a backup with zstd and encrypts them with age. It does not know what they contain.
package codec

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

const (
	zstdSuffix, ageSuffix = ".zst", ".age"
	// writeWindow is small because all shards are compressed at once. maxReadWindow is the default limit of the zstd program.
	writeWindow, maxReadWindow = 1 << 20, 128 << 20
)

// Codec implements admin.Codec. It is immutable.
type Codec struct {
	compress   bool
	recipients []age.Recipient
	identities []age.Identity
}

// ForWriting returns a Codec that encrypts to the given public keys, if any. It also encrypts to a key that exists only in its
// memory, so that the tool can verify the stored files without the operator's private key.
func ForWriting(compress bool, publicKeys []string) (c *Codec, err error) {
	c = (&Codec{compress: compress})
	if len(publicKeys) == 0 {
		return c, nil
	}
	if c.recipients, err = age.ParseRecipients(strings.NewReader(strings.Join(publicKeys, "\n"))); err != nil {
		return nil, errors.New("--encrypt-to needs an age public key, which starts with age1") // err may quote a private key
	}
	if _, postQuantum := c.recipients[0].(*age.HybridRecipient); postQuantum {
		err = addOwnKey(c, age.GenerateHybridIdentity, (*age.HybridIdentity).Recipient)
	} else {
		err = addOwnKey(c, age.GenerateX25519Identity, (*age.X25519Identity).Recipient)
	}
	if err == nil {
		_, err = age.Encrypt(io.Discard, c.recipients...) // age refuses some combinations of keys
	}
	return c, err
}

func addOwnKey[I age.Identity, R age.Recipient](c *Codec, generate func() (I, error), public func(I) R) error {
	key, err := generate()
	if err == nil {
		c.identities, c.recipients = append(c.identities, key), append(c.recipients, public(key))
	}
	return err
}

// ForReading returns a Codec that decrypts with the private keys in a file, unless its name is empty. It encrypts to the first.
func ForReading(identityFile string) (*Codec, error) {
	if identityFile == "" {
		return &Codec{}, nil
	}
	if strings.HasPrefix(identityFile, "AGE-SECRET-KEY-") {
		return nil, errors.New("--identity needs the name of a file, not the key itself")
	}
	text, err := os.ReadFile(identityFile)
	if err != nil {
		return nil, err
	}
	identities, err := age.ParseIdentities(strings.NewReader(string(text)))
	if err != nil {
		return nil, fmt.Errorf("%s is not a file of age private keys", identityFile) // err may quote a key
	}
	c := &Codec{identities: identities}
	switch key := identities[0].(type) {
	case *age.X25519Identity:
		c.recipients = append(c.recipients, key.Recipient())
	case *age.HybridIdentity:
		c.recipients = append(c.recipients, key.Recipient())
	default:
		return nil, fmt.Errorf("%s has a key of an unsupported type", identityFile)
	}
	return c, nil
}

// Suffix ends the names of the files that Encode writes.
func (c *Codec) Suffix() (suffix string) {
	if c.compress {
		suffix = zstdSuffix
	}
	if len(c.recipients) > 0 {
		suffix += ageSuffix
	}
	return suffix
}

// Encode compresses and then encrypts.
func (c *Codec) Encode(to io.Writer, from io.Reader) error {
	var layers []io.Closer
	if len(c.recipients) > 0 {
		w, err := age.Encrypt(to, c.recipients...)
		if err != nil {
			return err
		}
		to, layers = w, append(layers, w)
	}
	if c.compress {
		w, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(writeWindow))
		if err != nil {
			return err
		}
		to, layers = w, append(layers, w)
	}
	_, err := io.Copy(to, from)
	for _, layer := range slices.Backward(layers) {
		if err == nil {
			err = layer.Close()
		}
	}
	return err
}

// Decode reverses the encodings that end a file's name.
func (c *Codec) Decode(name string, from io.Reader) (_ io.ReadCloser, err error) {
	name, encrypted := strings.CutSuffix(name, ageSuffix)
	if encrypted {
		if len(c.identities) == 0 {
			return nil, errors.New("it is encrypted; name the file of the private key with --identity")
		}
		if from, err = age.Decrypt(from, c.identities...); err != nil {
			return nil, fmt.Errorf("decrypting: %w", err)
		}
	}
	if !strings.HasSuffix(name, zstdSuffix) {
		return io.NopCloser(from), nil
	}
	r, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxReadWindow))
	if err != nil {
		return nil, err
	}
	return r.IOReadCloser(), nil
}
