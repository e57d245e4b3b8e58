package tlsconf

import (
	"crypto/tls"
	"fmt"
	"strings"
)

// tlsVersions reads tls-protocols: names such as TLSv1.2 with spaces between them; none means 1.2 and 1.3.
func tlsVersions(list string) (least, most uint16, err error) {
	known := map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	for _, word := range strings.Fields(strings.ToLower(list)) {
		v, ok := known[word]
		if !ok {
			return 0, 0, fmt.Errorf("tls-protocols: %q is none of TLSv1, TLSv1.1, TLSv1.2, TLSv1.3", word)
		}
		if least == 0 || v < least {
			least = v
		}
		most = max(most, v)
	}
	if least == 0 {
		return tls.VersionTLS12, tls.VersionTLS13, nil
	}
	return least, most, nil
}

// cipherSuites reads tls-ciphers, names in OpenSSL's spelling with colons between them. Groups of them (DEFAULT, HIGH) and
// exclusions (!aNULL) leave the choice to the TLS library, which has no weak ones.
func cipherSuites(list string) (ids []uint16, err error) {
	known := map[string]uint16{}
	for _, s := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		known[openSSLName(s.Name)] = s.ID
	}
	for _, word := range strings.FieldsFunc(list, func(r rune) bool { return r == ':' || r == ',' || r == ' ' }) {
		id, ok := known[word]
		switch {
		case ok:
			ids = append(ids, id)
		case strings.ContainsAny(word[:1], "!-+@"), !strings.Contains(word, "-"):
		default:
			return nil, fmt.Errorf("tls-ciphers: %s is not to be had", word)
		}
	}
	return ids, nil
}

// openSSLName is what OpenSSL calls a suite of TLS 1.2 that has this name in the standards.
func openSSLName(standard string) string {
	name := strings.TrimPrefix(standard, "TLS_")
	name = strings.TrimPrefix(strings.Replace(name, "_WITH_", "_", 1), "RSA_")
	name = strings.NewReplacer("AES_", "AES", "_CBC_SHA", "_SHA", "3DES_EDE", "DES-CBC3", "POLY1305_SHA256", "POLY1305").Replace(name)
	return strings.ReplaceAll(name, "_", "-")
}
