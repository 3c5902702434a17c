package gate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/protocol/sources"
)

// counterIDsMin is how many client ids must differ only in their digits before digits that touch a letter count as a
// counter. With fewer, they may be the names of different applications, such as "db1" and "db2".
const counterIDsMin = 10

var (
	digits = regexp.MustCompile(`[0-9]+`)
	word   = regexp.MustCompile(`[\pL\pN]+`)
)

// foldCounters maps each client id to the same id with a star for its counter. The broker sees one id at a time, and
// folds only the numbers between ASCII separators.
func foldCounters(activities []sources.Activity) map[string]string {
	folded := map[string]string{}
	for _, a := range activities {
		for _, c := range a.Clients {
			folded[c.Source.ClientID] = foldSeparateNumbers(c.Source.ClientID)
		}
	}
	families := map[string][]string{}
	for id, name := range folded {
		shape := digits.ReplaceAllString(name, "0")
		families[shape] = append(families[shape], id)
	}
	for _, ids := range families {
		if len(ids) < counterIDsMin {
			continue
		}
		pattern := foldDifferences(ids, folded)
		for _, id := range ids {
			folded[id] = pattern
		}
	}
	return folded
}

// foldSeparateNumbers replaces the numbers that touch no letter of any script.
func foldSeparateNumbers(id string) string {
	return word.ReplaceAllStringFunc(id, func(w string) string {
		if digits.FindString(w) == w {
			return "*"
		}
		return w
	})
}

// foldDifferences returns the common form of the names of ids, which differ only in their numbers. It keeps the numbers
// that all have in common, as in "s3-sink*".
func foldDifferences(ids []string, names map[string]string) string {
	first := names[ids[0]]
	numbers := digits.FindAllString(first, -1)
	for _, id := range ids {
		for i, number := range digits.FindAllString(names[id], -1) {
			if number != numbers[i] {
				numbers[i] = "*"
			}
		}
	}
	var out strings.Builder
	end := 0
	for i, bounds := range digits.FindAllStringIndex(first, -1) {
		out.WriteString(first[end:bounds[0]] + numbers[i])
		end = bounds[1]
	}
	return out.String() + first[end:]
}

// clientKey identifies a client. Its user and the version of its library may vary.
type clientKey struct{ clientID, library, address string }

func keyOf(s sources.Source) clientKey { return clientKey{s.ClientID, s.Library, s.Address} }

// clientCounts counts producers or groups by their client.
type clientCounts map[clientKey]Client

func (counts clientCounts) add(from sources.Source) {
	c, known := counts[keyOf(from)]
	// The choice keeps the output stable if users or versions differ.
	if !known || cmp.Or(cmp.Compare(from.User, c.User), cmp.Compare(from.Version, c.Version)) < 0 {
		c.Source = from
	}
	c.Count++
	counts[keyOf(from)] = c
}

func (counts clientCounts) sorted() []Client {
	return slices.SortedFunc(maps.Values(counts), compareClients)
}

// compareClients puts the client with the higher count first.
func compareClients(a, b Client) int {
	return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.ClientID, b.ClientID),
		cmp.Compare(a.Address, b.Address), cmp.Compare(a.Library, b.Library))
}
