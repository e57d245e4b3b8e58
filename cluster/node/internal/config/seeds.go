package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// maxSeeds bounds the entries of cluster-seeds.
const maxSeeds = 1024

// ParseSeed splits an entry of cluster-seeds. The port is 0 if the entry has none.
func ParseSeed(entry string) (host string, port uint16, err error) {
	host = entry
	if h, p, splitErr := net.SplitHostPort(entry); splitErr == nil {
		number, err := strconv.ParseUint(p, 10, 16)
		if err != nil || number == 0 {
			return "", 0, fmt.Errorf("seed %q has no valid port", entry)
		}
		host, port = h, uint16(number)
	} else if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" && !ip.IsUnspecified() {
		return ip.Unmap().String(), port, nil
	}
	// Container runtimes allow underscores in service names.
	if strings.Trim(host, "0123456789.") == "" || validHostname(strings.ReplaceAll(host, "_", "-")) != nil {
		return "", 0, fmt.Errorf("seed %q is not of the form host[:port]; separate seeds with spaces", entry)
	}
	return host, port, nil
}

func seedsDirective(name string, f directiveFlags, at func(*Values) *[]string, doc string) *directive {
	return &directive{
		name: name, doc: doc, flags: f, accepts: "host[:port] ...",
		initial: func(v *Values) { *at(v) = nil },
		get:     func(v *Values) string { return strings.Join(*at(v), " ") },
		set: func(v *Values, words []string, _ setting) error {
			entries := strings.Fields(strings.Join(words, " "))
			if len(entries) > maxSeeds {
				return fmt.Errorf("at most %d seeds are allowed", maxSeeds)
			}
			for _, entry := range entries {
				if _, _, err := ParseSeed(entry); err != nil {
					return err
				}
			}
			*at(v) = nil
			if len(entries) > 0 {
				*at(v) = entries
			}
			return nil
		},
		lines: func(v *Values) ([]string, bool) {
			if len(*at(v)) == 0 {
				return nil, false
			}
			return []string{JoinArgs(*at(v)...)}, true
		},
	}
}

func validClusterName(s string) error {
	if len(s) > 255 || validNodename(s) != nil {
		return errors.New("a cluster name has at most 255 letters, digits, hyphens, underscores and dots")
	}
	return nil
}
