package tlsconf

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"

	"github.com/youmark/pkcs8"
)

// loadKeyPair reads a certificate chain and its key, which may be encrypted with password.
func loadKeyPair(certFile, keyFile, password string) (tls.Certificate, error) {
	chain, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("TLS certificate: %w", err)
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("TLS key: %w", err)
	}
	if password != "" {
		if key, err = decryptKey(key, password); err != nil {
			return tls.Certificate{}, fmt.Errorf("TLS key %s: %w", keyFile, err)
		}
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return c, fmt.Errorf("TLS certificate %s with key %s: %w", certFile, keyFile, err)
	}
	return c, nil
}

// decryptKey returns a PEM key without encryption.
func decryptKey(file []byte, password string) ([]byte, error) {
	for rest := file; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return file, nil
		}
		//nolint:staticcheck // what older versions of openssl write; the file's permissions are what protects it
		if old := x509.IsEncryptedPEMBlock(block); old {
			der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // as above
			return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), err
		}
		if block.Type != "ENCRYPTED PRIVATE KEY" {
			continue
		}
		key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
		if err != nil {
			return nil, err
		}
		der, err := x509.MarshalPKCS8PrivateKey(crypto.PrivateKey(key))
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	}
}
