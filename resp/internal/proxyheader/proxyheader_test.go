package proxyheader

import (
	"encoding/binary"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func v2(command, familyAndTransport byte, body string) string {
	return signatureV2 + string(binary.BigEndian.AppendUint16([]byte{command, familyAndTransport}, uint16(len(body)))) + body
}

// addresses is the body of a version 2 header whose source port is 4660.
func addresses(source, destination string) string {
	return string(netip.MustParseAddr(source).AsSlice()) + string(netip.MustParseAddr(destination).AsSlice()) + "\x12\x34\x18\xec"
}

var (
	bodyIPv4 = addresses("192.0.2.7", "10.0.0.1")
	bodyIPv6 = addresses("2001:db8::7", "2001:db8::1")
)

var headers = []struct {
	name, header, source string
	err                  error
}{
	{"v1 IPv4", "PROXY TCP4 192.0.2.7 10.0.0.1 4660 6380\r\n", "192.0.2.7:4660", nil},
	{"v1 IPv6", "PROXY TCP6 2001:DB8::7 ::1 0 65535\r\n", "[2001:db8::7]:0", nil},
	{"v1 mapped", "PROXY TCP6 ::ffff:127.0.0.1 ::1 4660 6380\r\n", "127.0.0.1:4660", nil},
	{"v1 unknown", "PROXY UNKNOWN\r\n", "", nil},
	{"v1 unknown with addresses", "PROXY UNKNOWN 192.0.2.7 10.0.0.1 4660 6380\r\n", "", nil},
	{"v1 longest", "PROXY UNKNOWN " + strings.Repeat("f", 91) + "\r\n", "", nil},
	{"v1 too long", "PROXY UNKNOWN " + strings.Repeat("f", 92) + "\r\n", "", ErrTooLarge},
	{"v1 without CR", "PROXY UNKNOWN x\n", "", ErrInvalid},
	{"v1 empty", "PROXY \r\n", "", ErrInvalid},
	{"v1 other protocol", "PROXY UDP4 192.0.2.7 10.0.0.1 4660 6380\r\n", "", ErrInvalid},
	{"v1 other family", "PROXY TCP4 ::1 ::1 4660 6380\r\n", "", ErrInvalid},
	{"v1 name", "PROXY TCP4 reader 10.0.0.1 4660 6380\r\n", "", ErrInvalid},
	{"v1 zone", "PROXY TCP6 fe80::1%user=ops ::1 4660 6380\r\n", "", ErrInvalid},
	{"v1 bad destination", "PROXY TCP4 192.0.2.7 10.0.0 4660 6380\r\n", "", ErrInvalid},
	{"v1 bad port", "PROXY TCP4 192.0.2.7 10.0.0.1 65536 6380\r\n", "", ErrInvalid},
	{"v1 missing port", "PROXY TCP4 192.0.2.7 10.0.0.1 4660\r\n", "", ErrInvalid},

	{"v2 IPv4", v2(0x21, 0x11, bodyIPv4), "192.0.2.7:4660", nil},
	{"v2 IPv6", v2(0x21, 0x21, bodyIPv6), "[2001:db8::7]:4660", nil},
	{"v2 mapped", v2(0x21, 0x21, addresses("::ffff:127.0.0.1", "::1")), "127.0.0.1:4660", nil},
	{"v2 TLV", v2(0x21, 0x11, bodyIPv4+"\x05\x00\x02id"), "192.0.2.7:4660", nil},
	{"v2 local", v2(0x20, 0, ""), "", nil},
	{"v2 local with addresses", v2(0x20, 0x11, bodyIPv4), "", nil},
	{"v2 local with any family", v2(0x20, 0xff, ""), "", nil},
	{"v2 unspecified family", v2(0x21, 0x01, bodyIPv4), "", nil},
	{"v2 unspecified transport", v2(0x21, 0x10, bodyIPv4), "", nil},
	{"v2 Unix", v2(0x21, 0x31, strings.Repeat("/", 216)), "", nil},
	{"v2 largest", v2(0x20, 0, strings.Repeat("x", MaxSize-fixedSizeV2)), "", nil},
	{"v2 too large", v2(0x20, 0, strings.Repeat("x", MaxSize-fixedSizeV2+1)), "", ErrTooLarge},
	{"v2 other version", v2(0x31, 0x11, bodyIPv4), "", ErrInvalid},
	{"v2 other command", v2(0x22, 0x11, bodyIPv4), "", ErrInvalid},
	{"v2 other family", v2(0x21, 0x41, bodyIPv4), "", ErrInvalid},
	{"v2 other transport", v2(0x21, 0x13, bodyIPv4), "", ErrInvalid},
	{"v2 short IPv4", v2(0x21, 0x11, bodyIPv4[:11]), "", ErrInvalid},
	{"v2 short IPv6", v2(0x21, 0x21, bodyIPv6[:35]), "", ErrInvalid},
}

func TestParse(t *testing.T) {
	for _, test := range headers {
		t.Run(test.name, func(t *testing.T) {
			source, size, err := Parse([]byte(test.header + "PING\r\n"))
			require.Equal(t, test.err, err)
			if err != nil {
				return
			}
			want, _ := netip.ParseAddrPort(test.source)
			require.Equal(t, want, source)
			require.Equal(t, len(test.header), size)
			for n := range size {
				_, _, err = Parse([]byte(test.header[:n]))
				require.Equal(t, ErrIncomplete, err, "%d bytes", n)
			}
		})
	}
}

func TestOtherInputHasNoHeader(t *testing.T) {
	for _, in := range []string{"*", "PI", "PROXY\r\n", "proxy ", "\r\n\r\nP", "\n", "\x16\x03\x01"} {
		_, size, err := Parse([]byte(in))
		require.NoError(t, err, "%q", in)
		require.Zero(t, size, "%q", in)
	}
}

// FuzzParse checks that the result does not depend on how the input is split into packets, and that the wait for it is bounded.
func FuzzParse(f *testing.F) {
	for _, test := range headers {
		f.Add([]byte(test.header), uint16(len(test.header)/2))
	}
	f.Fuzz(func(t *testing.T, in []byte, cut uint16) {
		source, size, err := Parse(in)
		require.LessOrEqual(t, size, min(len(in), MaxSize))
		require.False(t, err == ErrIncomplete && len(in) >= MaxSize)
		require.False(t, source.Addr().Is4In6() || source.Addr().Zone() != "")
		part := in[:min(len(in), int(cut))]
		if partSource, partSize, partErr := Parse(part); partErr != ErrIncomplete || size > 0 && len(part) >= size {
			require.Equal(t, err, partErr)
			require.Equal(t, size, partSize)
			require.Equal(t, source, partSource)
		}
	})
}
