package clients

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// networksNamed is the maximum number of networks that Networks lists.
const networksNamed = 3

// Networks describes where addresses lie, such as "10.2.0.0/27" or "10.2.0.0/27 and fd00:1::/120". If that takes more
// than a few networks, it returns their number. It returns "" if any element is not an IP address.
func Networks(addresses []string) string {
	var all []netip.Addr
	for _, text := range addresses {
		a, err := netip.ParseAddr(strings.Trim(text, "[]"))
		if err != nil {
			return ""
		}
		all = append(all, a.WithZone("").Unmap())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	// Prefer small networks: one prefix for two distant subnets would cover many unrelated addresses.
	var names []string
	for _, bits := range []struct{ v4, v6 int }{{24, 64}, {16, 48}} {
		names = networksOf(all, bits.v4, bits.v6)
		if len(names) <= networksNamed {
			break
		}
	}
	last := len(names) - 1
	switch {
	case len(names) > networksNamed:
		return fmt.Sprintf("%d networks", len(names))
	case len(names) > 1:
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// networksOf groups sorted addresses by their first bits, and returns the smallest network around each group.
func networksOf(sorted []netip.Addr, v4Bits, v6Bits int) (names []string) {
	for len(sorted) > 0 {
		first := sorted[0]
		bits := v6Bits
		if first.Is4() {
			bits = v4Bits
		}
		n := 1
		for n < len(sorted) && netip.PrefixFrom(first, bits).Contains(sorted[n]) {
			n++
		}
		for bits < first.BitLen() && netip.PrefixFrom(first, bits+1).Contains(sorted[n-1]) {
			bits++
		}
		names = append(names, netip.PrefixFrom(first, bits).Masked().String())
		sorted = sorted[n:]
	}
	return names
}
