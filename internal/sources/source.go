// Package sources remembers who made which producer: the user, the client id, the address and the client library.
//
// A Registry has a table of at most TableMax sources with their counts, and a ring file with the source of each of the last RingIDs producer ids. Both
// are for diagnosis only: they are written without fsync, a crash loses the last seconds, and no request fails because of them.
//
// Clients ask for both through tagged fields of Kafka's protocol (protocol.go). The package knows neither partitions nor rights.
package sources

import (
	"hash/crc32"
	"strings"
	"unicode"

	"ottla/internal/clients"
)

// nameBytesMax is how much of a name is kept. A client id can have 32 KiB.
const nameBytesMax = 200

// Source is a client that makes producers. A Source with only a user and a client id stands for the sources of that
// application that have no room in the table, and the zero Source for all others that have none.
type Source struct {
	User     string `json:"user,omitempty"`      // without "User:"
	ClientID string `json:"client_id,omitempty"` // folded
	Address  string `json:"address,omitempty"`   // without the port
	Library  string `json:"library,omitempty"`
	Version  string `json:"version,omitempty"` // of the library
}

// Others is how the zero Source is shown.
const Others = "(other sources)"

// String describes the source in one line.
func (s Source) String() string {
	if s == (Source{}) {
		return Others
	}
	var parts []string
	for _, p := range [][2]string{{"user ", s.User}, {"client id ", s.ClientID}, {"at ", s.Address}, {"with ", s.Software()}} {
		if p[1] != "" {
			parts = append(parts, p[0]+p[1])
		}
	}
	return strings.Join(parts, ", ")
}

// Software is the client library with its version.
func (s Source) Software() string { return strings.TrimSpace(s.Library + " " + s.Version) }

// application returns the names that all instances of the source's application share.
func (s Source) application() Source { return Source{User: s.User, ClientID: s.ClientID} }

// Key is a source with its number, which a connection computes once.
type Key struct {
	Source
	NarrowID string // the client id by FoldNumbers, for quotas
	number   uint32 // a checksum of the names, so that it means the same after a crash and after the source was dropped
}

// NewKey folds the client id of a source, and makes all its names short and printable.
func NewKey(s Source) Key {
	k := keyOf(Source{printable(s.User), Fold(s.ClientID), s.Address, printable(s.Library), printable(s.Version)})
	k.NarrowID = FoldNumbers(s.ClientID)
	return k
}

func keyOf(s Source) Key {
	number := crc32.ChecksumIEEE([]byte(strings.Join([]string{s.User, s.ClientID, s.Address, s.Library, s.Version}, "\x00")))
	return Key{Source: s, number: max(number, othersNumber+1)}
}

// The number 0 is an empty place in the ring.
const othersNumber = 1

// printable returns the beginning of a name, with a question mark for each character that a terminal would not print.
func printable(name string) string {
	name = strings.ToValidUTF8(name[:min(len(name), nameBytesMax)], "?")
	return strings.Clone(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, name))
}

// Fold returns a client id as a Source has it: short, printable, and folded by clients.Fold.
func Fold(clientID string) string { return clients.Fold(printable(clientID)) }

// FoldNumbers is like Fold, with clients.FoldNumbers.
func FoldNumbers(clientID string) string { return clients.FoldNumbers(printable(clientID)) }
