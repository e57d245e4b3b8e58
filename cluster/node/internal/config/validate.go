package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

func baseName(s string) bool { return !strings.ContainsAny(s, `/\`) }

func validDBFilename(s string) error {
	if !baseName(s) {
		return errors.New("dbfilename can't be a path, just a filename")
	}
	return nil
}

// validRedisVersion requires parts that fit the bytes of Lua's REDIS_VERSION_NUM. Tools such as import refuse a server before 7.0.
func validRedisVersion(s string) error {
	var major, minor, patch uint8
	if _, err := fmt.Sscanf(s, "%d.%d.%d", &major, &minor, &patch); err != nil || major < 7 || s != fmt.Sprintf("%d.%d.%d", major, minor, patch) {
		return errors.New("argument must be a version such as 7.4.0, and at least 7.0.0")
	}
	return nil
}

func validAppendFilename(s string) error {
	if s == "" {
		return errors.New("appendfilename can't be empty")
	}
	if !baseName(s) {
		return errors.New("appendfilename can't be a path, just a filename")
	}
	return nil
}

func validAppendDirname(s string) error {
	if s == "" {
		return errors.New("appenddirname can't be empty")
	}
	if !baseName(s) {
		return errors.New("appenddirname can't be a path, just a dirname")
	}
	return nil
}

func validHostname(s string) error {
	if len(s) >= 256 {
		return errors.New("Hostnames must be less than 256 characters")
	}
	if strings.ContainsFunc(s, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '.')
	}) {
		return errors.New("Hostnames may only contain alphanumeric characters, hyphens or dots")
	}
	return nil
}

// validClientIP accepts an address of IP version 4 or 6, or none.
func validClientIP(version int) func(string) error {
	return func(s string) error {
		if ip, err := netip.ParseAddr(s); s != "" && (err != nil || ip.Is4() != (version == 4) || ip.Zone() != "") {
			return fmt.Errorf("Invalid IPv%d address", version)
		}
		return nil
	}
}

func validVoters(s string) error {
	if s != "auto" {
		return errors.New("only auto is supported: the cluster chooses its voters")
	}
	return nil
}

func validNodename(s string) error {
	if strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune("!\"#$%&'()*+,/;<=>?@[]^`{|}~\\:", r)
	}) {
		return errors.New("Announced human node name contained invalid character")
	}
	return nil
}

// validTitle requires a template that is not blank even when the program name is.
func validTitle(s string) error {
	if title, ok := expandTitle(s, titleVariables(&Values{Port: 1}, "standalone", "", "")); !ok || title == "" {
		return errors.New("template format is invalid or contains unknown variables")
	}
	return nil
}

// minBusSecretLen matches the minimum that bus/link enforces.
const minBusSecretLen = 16

func validBusSecret(s string) error {
	if s != "" && len(s) < minBusSecretLen {
		return fmt.Errorf("cluster-bus-secret must have at least %d characters, or none", minBusSecretLen)
	}
	return nil
}
