package tlsconf

import (
	"crypto/tls"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// parseVersions parses tls-protocols. The default is TLS 1.2 and 1.3.
func parseVersions(list string) (versions []uint16, err error) {
	known := map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	for word := range strings.FieldsSeq(strings.ToLower(list)) {
		v, ok := known[word]
		if !ok {
			return nil, fmt.Errorf("tls-protocols: %q is not one of TLSv1, TLSv1.1, TLSv1.2, TLSv1.3", word)
		}
		versions = append(versions, v)
	}
	if versions == nil {
		return []uint16{tls.VersionTLS12, tls.VersionTLS13}, nil
	}
	return versions, nil
}

// cipherGroups maps OpenSSL's group names to a pattern over standard suite names.
var cipherGroups = map[string]string{
	"ALL DEFAULT":                    ".",
	"HIGH":                           "AES|CHACHA20",
	"MEDIUM":                         "RC4|3DES",
	"FIPS AES":                       "AES",
	"kRSA RSA":                       "^TLS_RSA",
	"aRSA":                           "_RSA_",
	"ECDSA aECDSA":                   "ECDSA",
	"ECDH ECDHE EECDH kECDHE kEECDH": "ECDHE",
	"AES128":                         "AES_128",
	"AES256":                         "AES_256",
	"AESGCM":                         "GCM",
	"CBC":                            "AES.*CBC",
	"CHACHA20":                       "CHACHA20",
	"3DES":                           "3DES",
	"RC4":                            "RC4",
	"SHA SHA1":                       "SHA$",
	"SHA256":                         "CBC_SHA256", // the MAC; AEAD suites have none
	"SSLv3":                          "^TLS_RSA.*SHA$",
	"TLSv1 TLSv1.0":                  "ECDHE.*SHA$",
	"TLSv1.2":                        "SHA(256|384)$",
}

// absentGroups are OpenSSL groups that contain no suite that Go implements.
const absentGroups = `aNULL eNULL NULL ADH AECDH DH DHE EDH kDHE kEDH DSS aDSS PSK kPSK aPSK SRP kSRP DES RC2 IDEA SEED
CAMELLIA CAMELLIA128 CAMELLIA256 ARIA ARIAGCM AESCCM AESCCM8 MD5 SHA384 LOW EXP EXPORT SSLv2 COMPLEMENTOFALL COMPLEMENTOFDEFAULT`

// matchSuites returns the suites that match every "+"-separated name in term, and whether all names are known.
func matchSuites(term string) (suites []*tls.CipherSuite, known bool) {
	suites = slices.DeleteFunc(append(tls.CipherSuites(), tls.InsecureCipherSuites()...), func(s *tls.CipherSuite) bool {
		return !slices.Contains(s.SupportedVersions, tls.VersionTLS12)
	})
	for name := range strings.SplitSeq(term, "+") {
		match := func(suite string) bool { return name == suite || name == openSSLName(suite) }
		known = slices.Contains(strings.Fields(absentGroups), name)
		for names, pattern := range cipherGroups {
			if slices.Contains(strings.Fields(names), name) {
				match, known = regexp.MustCompile(pattern).MatchString, true
			}
		}
		suites = slices.DeleteFunc(suites, func(s *tls.CipherSuite) bool { return !match(s.Name) })
		if len(suites) == 0 {
			return nil, known
		}
	}
	return suites, true
}

// parseCiphers evaluates tls-ciphers, an OpenSSL cipher list. It returns the selected suites and the terms
// that it could not apply. A list that adds nothing starts from Go's defaults.
func parseCiphers(list string) (ids []uint16, skipped []string) {
	terms := strings.FieldsFunc(strings.ReplaceAll(list, "@", ":@"), func(r rune) bool { return strings.ContainsRune(":,; ", r) })
	selected, banned := map[uint16]bool{}, map[uint16]bool{}
	adds := func(term string) bool {
		return !strings.ContainsAny(term[:1], "!-+@") && !strings.HasPrefix(term, "PROFILE=")
	}
	if !slices.ContainsFunc(terms, adds) {
		terms = append([]string{"ECDHE", "-SHA256"}, terms...)
	}
	for _, term := range terms {
		suites, known := matchSuites(strings.TrimLeft(term, "!-"))
		if !known || adds(term) && len(suites) == 0 {
			skipped = append(skipped, term) // includes "+" and "@" terms: Go fixes the order and key sizes
		}
		for _, s := range suites {
			switch {
			case term[0] == '!':
				banned[s.ID] = true
			case term[0] == '-':
				delete(selected, s.ID)
			case !broken(s.Name) || broken(term):
				selected[s.ID] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(selected)), func(id uint16) bool { return banned[id] }), skipped
}

// broken reports whether name mentions RC4 or 3DES. Broad groups such as ALL do not enable those.
func broken(name string) bool { return strings.Contains(name, "RC4") || strings.Contains(name, "DES") }

// openSSLName converts a standard suite name to OpenSSL's spelling.
func openSSLName(standard string) string {
	name := strings.TrimPrefix(standard, "TLS_")
	name = strings.TrimPrefix(strings.Replace(name, "_WITH_", "_", 1), "RSA_")
	name = strings.NewReplacer("AES_", "AES", "_CBC_SHA", "_SHA", "3DES_EDE", "DES-CBC3", "POLY1305_SHA256", "POLY1305").Replace(name)
	return strings.ReplaceAll(name, "_", "-")
}
