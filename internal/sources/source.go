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

// Source is a client that makes producers. The zero Source stands for all that have no room in the table.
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

// Key is a source with its number, which a connection computes once.
type Key struct {
	Source
	number uint32 // a checksum of the names, so that it means the same after a crash and after the source was dropped
}

// NewKey folds the client id of a source, and makes all its names short and printable.
func NewKey(s Source) Key {
	return keyOf(Source{printable(s.User), Fold(s.ClientID), s.Address, printable(s.Library), printable(s.Version)})
}

func keyOf(s Source) Key {
	number := crc32.ChecksumIEEE([]byte(strings.Join([]string{s.User, s.ClientID, s.Address, s.Library, s.Version}, "\x00")))
	return Key{s, max(number, othersNumber+1)}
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

// Fold replaces numbers and random parts of a client id with a star: "producer-17" becomes "producer-*". Digits that touch a letter, as in "s3-sink", are
// part of a name and stay. Folding a folded id changes nothing.
func Fold(clientID string) string {
	id := clients.WithoutRandom(printable(clientID))
	out := make([]byte, 0, len(id))
	for i := 0; i < len(id); {
		end := i
		for end < len(id) && isDigit(id[end]) {
			end++
		}
		if end > i && (i == 0 || isSeparator(id[i-1])) && (end == len(id) || isSeparator(id[end])) {
			out, i = append(out, '*'), end
			continue
		}
		end = max(end, i+1)
		out, i = append(out, id[i:end]...), end
	}
	return string(out)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isSeparator(c byte) bool { return c <= unicode.MaxASCII && !unicode.IsLetter(rune(c)) }
