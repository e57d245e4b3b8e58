package client

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // it names files, as in OpenSSL
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// CAs are the certificate authorities that a CA file and a CA directory name.
type CAs struct {
	Certs []*x509.Certificate
	// Unhashed is true if the directory has no hash links, so that its files were chosen by extension.
	Unhashed bool
	// Ignored are the certificate files of the directory that no hash link refers to.
	Ignored []string
}

// Pool returns the certificates as a pool, which is empty if there are none.
func (c CAs) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range c.Certs {
		pool.AddCert(cert)
	}
	return pool
}

var (
	hashLink        = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)
	certificateFile = regexp.MustCompile(`^[^.].*\.(pem|crt|cer)$`)
)

// ReadCAs reads a PEM file and a directory, either of which may be "". As in OpenSSL, the directory contributes the certificates
// that `openssl rehash` has linked as HASH.0, HASH.1 and so on. If it has no such name and there is no file, OpenSSL would trust
// nothing; then its .pem, .crt and .cer files count.
func ReadCAs(file, dir string) (c CAs, err error) {
	if file != "" {
		if c.Certs, err = readCertificates(file); err != nil {
			return c, err
		}
		if len(c.Certs) == 0 {
			return c, fmt.Errorf("%s has no certificate", file)
		}
	}
	if dir == "" {
		return c, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return c, err
	}
	c.Unhashed = file == "" && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return hashLink.MatchString(e.Name()) })
	for _, e := range entries {
		if hash, first := strings.CutSuffix(e.Name(), ".0"); first && hashLink.MatchString(e.Name()) {
			c.Certs = append(c.Certs, readHashed(dir, hash)...)
		}
	}
	for _, e := range entries {
		if !certificateFile.MatchString(e.Name()) {
			continue
		}
		certs, _ := readCertificates(filepath.Join(dir, e.Name())) // it may be a directory or a dangling link
		if c.Unhashed {
			c.Certs = append(c.Certs, certs...)
		} else if len(certs) > 0 && !slices.ContainsFunc(c.Certs, certs[0].Equal) {
			c.Ignored = append(c.Ignored, e.Name())
		}
	}
	return c, nil
}

// readHashed reads HASH.0, HASH.1 and so on up to the first that is missing or unreadable. A file counts only if it has a
// certificate whose subject has that hash.
func readHashed(dir, hash string) (all []*x509.Certificate) {
	for i := 0; ; i++ {
		certs, err := readCertificates(filepath.Join(dir, hash+"."+strconv.Itoa(i)))
		if err != nil {
			return all
		}
		if slices.ContainsFunc(certs, func(c *x509.Certificate) bool { return subjectHash(c) == hash }) {
			all = append(all, certs...)
		}
	}
}

// readCertificates skips the blocks that are not certificates.
func readCertificates(path string) (certs []*x509.Certificate, _ error) {
	text, err := os.ReadFile(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs = append(certs, cert)
		}
	}
	return certs, err
}

// attributeSET is one relative distinguished name. Package asn1 encodes a slice as a set if its type's name ends in SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectHash returns what `openssl x509 -subject_hash` prints, or "" for a malformed name. It is the start of the SHA-1 of the
// name's components, with their text as UTF-8 in lower case and with white space collapsed.
func subjectHash(cert *x509.Certificate) string {
	var name []attributeSET
	if _, err := asn1.Unmarshal(cert.RawSubject, &name); err != nil {
		return ""
	}
	var canonical []byte
	for _, set := range name {
		for i, attribute := range set {
			var text string
			if _, err := asn1.Unmarshal(attribute.Value.FullBytes, &text); err == nil && attribute.Value.Tag != asn1.TagNumericString {
				set[i].Value = asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: foldASCII(text)}
			}
		}
		encoded, err := asn1.Marshal(set)
		if err != nil {
			return ""
		}
		canonical = append(canonical, encoded...)
	}
	sum := sha1.Sum(canonical) //nolint:gosec // see the import
	return fmt.Sprintf("%08x", binary.LittleEndian.Uint32(sum[:]))
}

func foldASCII(text string) []byte {
	words := bytes.FieldsFunc([]byte(text), func(r rune) bool { return r == ' ' || '\t' <= r && r <= '\r' })
	folded := bytes.Join(words, []byte{' '})
	for i, c := range folded {
		if 'A' <= c && c <= 'Z' {
			folded[i] = c - 'A' + 'a'
		}
	}
	return folded
}
