// Package proxyheader parses the header of the PROXY protocol, versions 1 and 2, with which a load balancer passes on a client's
// address. It must not know sockets, or which senders are trusted.
package proxyheader

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"strconv"
	"strings"
)

// MaxSize is the size of the largest header that Parse accepts. Version 2 permits 64 KB, but a sender must fit it in one TCP segment.
const MaxSize = 4 << 10

// The errors of Parse.
var (
	ErrIncomplete = errors.New("incomplete PROXY header")
	ErrInvalid    = errors.New("invalid PROXY header")
	ErrTooLarge   = errors.New("too big PROXY header")
)

const (
	signatureV1 = "PROXY "
	maxSizeV1   = 107

	signatureV2 = "\r\n\r\n\x00\r\nQUIT\n"
	fixedSizeV2 = len(signatureV2) + 4 // followed by the version and command, the family and transport, and the length of the rest
)

// The values of the fixed fields of version 2.
const (
	commandLocal = 0x20
	commandProxy = 0x21

	familyUnspecified = 0
	familyIPv4        = 1
	familyIPv6        = 2
	familyUnix        = 3

	transportUnspecified = 0
	transportDatagram    = 2
)

// Detect reports whether in starts with the signature of a header. decided is false if that depends on further input.
func Detect(in []byte) (found, decided bool) {
	for _, signature := range [...]string{signatureV1, signatureV2} {
		if n := min(len(in), len(signature)); string(in[:n]) == signature[:n] {
			return n == len(signature), n == len(signature)
		}
	}
	return false, true
}

// Parse parses the header at the start of in. size is 0 if there is none. source is the zero value unless the header has an IP source
// address. The error is ErrIncomplete if the result depends on further input, which it never does after MaxSize bytes.
func Parse(in []byte) (source netip.AddrPort, size int, err error) {
	switch found, decided := Detect(in); {
	case !decided:
		return netip.AddrPort{}, 0, ErrIncomplete
	case !found:
		return netip.AddrPort{}, 0, nil
	case in[0] == signatureV1[0]:
		return parseV1(in)
	}
	return parseV2(in)
}

func parseV1(in []byte) (source netip.AddrPort, size int, err error) {
	size = bytes.IndexByte(in[:min(len(in), maxSizeV1)], '\n') + 1
	switch {
	case size == 0 && len(in) < maxSizeV1:
		return netip.AddrPort{}, 0, ErrIncomplete
	case size == 0:
		return netip.AddrPort{}, 0, ErrTooLarge
	}
	line, ok := strings.CutSuffix(string(in[len(signatureV1):size]), "\r\n")
	fields := strings.Split(line, " ") // the protocol, two addresses and two ports
	if ok && fields[0] == "UNKNOWN" {
		return netip.AddrPort{}, size, nil
	}
	if !ok || len(fields) != 5 {
		return netip.AddrPort{}, 0, ErrInvalid
	}
	source, destination := parseAddrPort(fields[1], fields[3]), parseAddrPort(fields[2], fields[4])
	matchesProtocol := fields[0] == "TCP4" && source.Addr().Is4() || fields[0] == "TCP6" && source.Addr().Is6()
	if !matchesProtocol || !destination.IsValid() {
		return netip.AddrPort{}, 0, ErrInvalid
	}
	return netip.AddrPortFrom(source.Addr().Unmap(), source.Port()), size, nil
}

// parseAddrPort returns the zero value for bad input. That includes a zone, which would let arbitrary text into logs.
func parseAddrPort(host, port string) netip.AddrPort {
	addr, addrErr := netip.ParseAddr(host)
	number, portErr := strconv.ParseUint(port, 10, 16)
	if addrErr != nil || portErr != nil || addr.Zone() != "" {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(addr, uint16(number))
}

// parseV2 skips the optional fields (TLVs) that follow the addresses.
func parseV2(in []byte) (source netip.AddrPort, size int, err error) {
	if len(in) < fixedSizeV2 {
		return netip.AddrPort{}, 0, ErrIncomplete
	}
	fixed := in[len(signatureV2):fixedSizeV2]
	command, family, transport := fixed[0], fixed[1]>>4, fixed[1]&0xf
	size = fixedSizeV2 + int(binary.BigEndian.Uint16(fixed[2:]))
	if command == commandLocal { // the receiver must ignore its family
		family, transport = familyUnspecified, transportUnspecified
	}
	switch {
	case command != commandLocal && command != commandProxy, family > familyUnix, transport > transportDatagram:
		return netip.AddrPort{}, 0, ErrInvalid
	case size > MaxSize:
		return netip.AddrPort{}, 0, ErrTooLarge
	case len(in) < size:
		return netip.AddrPort{}, 0, ErrIncomplete
	case family != familyIPv4 && family != familyIPv6, transport == transportUnspecified:
		return netip.AddrPort{}, size, nil
	}
	addrSize := 4
	if family == familyIPv6 {
		addrSize = 16
	}
	body := in[fixedSizeV2:size] // two addresses, and then two ports
	if len(body) < 2*addrSize+4 {
		return netip.AddrPort{}, 0, ErrInvalid
	}
	addr, _ := netip.AddrFromSlice(body[:addrSize])
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(body[2*addrSize:])), size, nil
}
