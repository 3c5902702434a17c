package clustercmd

import (
	"io"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/node/clustertool"
)

// printRacks prints the preferred racks. It prints nothing for a cluster that does not use racks.
func printRacks(w io.Writer, s *clustertool.ClusterStatus) {
	p := s.Preference
	if p != nil && len(p.Racks) > 0 {
		output.PrintLine(w, "preferred racks: %s", phrase.Typed(strings.Join(p.Racks, ", ")))
		for _, name := range p.Unknown {
			output.PrintLine(w, "no broker is in the preferred rack %q; compare store.preferred.racks with broker.rack", name)
		}
		return
	}
	hasRack := func(b clustertool.BrokerStatus) bool { return b.Rack != "" }
	if !slices.ContainsFunc(s.Brokers, hasRack) {
		return
	}
	switch {
	case p != nil:
		output.PrintLine(w, "preferred racks: none")
	case s.Level == 1:
		output.PrintLine(w, "preferred racks: not supported at level 1")
	default:
		output.PrintLine(w, "preferred racks: unknown, because there is no live controller, or its version ignores them")
	}
}

// rackSuffix returns the end of a broker's line in the status.
func rackSuffix(rack string) string {
	if rack == "" {
		return ""
	}
	return "  rack " + phrase.Typed(rack)
}
