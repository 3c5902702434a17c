package sourcestore

import (
	"hash/crc32"
	"strings"
	"unicode"
	"unique"

	"ottla/internal/base/clients"
	"ottla/internal/protocol/sources"
)

// nameBytesMax is the length to which names are truncated. A client id can be up to 32 KiB long.
const nameBytesMax = 200

// Key is a normalised Source together with the checksum by which the Registry looks it up. It is computed once per
// connection.
type Key struct {
	sources.Source
	NarrowID string // the client id normalised by FoldNumbers, for matching quotas
	number   uint32 // a checksum of the Source, and therefore stable across crashes and evictions

	interned unique.Handle[sources.Source] // shared by all events of the source; set only by NewKey
}

// NewKey returns the key of a source. It normalises the client id with Fold. It also truncates the user, the library
// name and the library version, and replaces their unprintable characters.
func NewKey(s sources.Source) Key {
	k := keyOf(sources.Source{
		User:     Printable(s.User),
		ClientID: Fold(s.ClientID),
		Address:  s.Address,
		Library:  Printable(s.Library),
		Version:  Printable(s.Version),
	})
	k.NarrowID = FoldNumbers(s.ClientID)
	k.interned = unique.Make(k.Source)
	return k
}

// application returns the fields that all instances of the source's application share.
func (k *Key) application() sources.Source { return sources.Source{User: k.User, ClientID: k.ClientID} }

func keyOf(s sources.Source) Key {
	names := strings.Join([]string{s.User, s.ClientID, s.Address, s.Library, s.Version}, "\x00")
	number := crc32.ChecksumIEEE([]byte(names))
	return Key{Source: s, number: max(number, othersNumber+1)}
}

// othersNumber takes the place of Key.number for the catch-all entry, which counts all untracked sources. It cannot be
// 0, because 0 marks an empty slot in the ring file.
const othersNumber = 1

// Printable truncates a name to nameBytesMax, and replaces unprintable characters with question marks.
func Printable(name string) string {
	name = strings.ToValidUTF8(name[:min(len(name), nameBytesMax)], "?")
	return strings.Clone(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, name))
}

// Fold normalises a client id for use in a Source. It truncates the id, makes it printable, and replaces its numbers
// and random parts with stars, so that "producer-17" becomes "producer-*".
func Fold(clientID string) string { return clients.Fold(Printable(clientID)) }

// FoldNumbers is like Fold, but puts stars only in place of decimal numbers, UUIDs and long hexadecimal numbers.
func FoldNumbers(clientID string) string { return clients.FoldNumbers(Printable(clientID)) }
