package config

import (
	"fmt"
	"net/netip"
)

func parallelUsersDirective() *directive {
	return userList("cluster-endpoint-parallel-users", mutable|unlisted,
		func(v *Values) *[]string { return &v.ClusterEndpointParallelUsers },
		"Like cluster-endpoint-parallel, only for the connections of these ACL users.")
}

func trustedProxiesDirective() *directive {
	return list("cluster-endpoint-trusted-proxies", "address or network ...", fixed|unlisted, parseNetwork, netip.Prefix.String,
		func(v *Values) *[]netip.Prefix { return &v.ClusterEndpointTrustedProxies },
		"Load balancers that may send a PROXY protocol header to the endpoint and the reader port.")
}

// parseNetwork parses a network in CIDR notation, or a single address. An IPv4 network in IPv6 notation becomes an IPv4 network.
func parseNetwork(word string) (netip.Prefix, error) {
	network, err := netip.ParsePrefix(word)
	if addr, addrErr := netip.ParseAddr(word); addrErr == nil {
		network, err = addr.Prefix(addr.BitLen())
	}
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%s is neither an IP address nor a network such as 10.0.0.0/8", quote(word))
	}
	const mappedBits = 96
	if network.Addr().Is4In6() && network.Bits() >= mappedBits {
		network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-mappedBits)
	}
	return network.Masked(), nil
}
