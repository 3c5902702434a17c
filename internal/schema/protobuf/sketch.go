package protobuf

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
)

// Sketch hashes the package, the names of the types, and the fields and enum values of a file, without parsing it.
// Files whose Text is the same in any Style have the same sketch.
func Sketch(seed maphash.Seed, text string) (sum uint64) {
	if raw, isDescriptor := decodeBase64(text); isDescriptor {
		text, _ = descriptorText(raw) // An invalid descriptor has the sketch of an empty file.
	}
	var words []string // of the current statement, without the values of options
	for nesting := 0; text != ""; {
		var word string
		word, text = nextWord(text)
		if word == "" {
			continue
		}
		switch {
		case word == "[", word == "{" && (nesting > 0 || (len(words) > 0 && words[0] == "option")):
			nesting++
		case nesting > 0:
			if word == "]" || word == "}" {
				nesting--
			}
		case word == ";" || word == "{" || word == "}":
			if d := declared(words); d.name != "" {
				sum += maphash.Comparable(seed, d)
			}
			words = words[:0]
		case len(words) < 2*nameBytesMax: // No valid declaration has more.
			words = append(words, word)
		}
	}
	return sum
}

func descriptorText(raw []byte) (_ string, err error) {
	defer recoverInvalid(&err)
	var d Definition
	var size meter
	if d.file, err = size.decodeDescriptor(raw); err != nil {
		return "", err
	}
	if err := size.addNames(d.file); err != nil {
		return "", err
	}
	return d.Text(Style{Bare: true}), nil
}

type declaration struct {
	kind, name string
	number     uint64
}

// declared returns what a statement declares, or zero. It omits all in which a map differs from a list of entries.
func declared(words []string) (d declaration) {
	if len(words) < 2 || words[0] == "option" {
		return d
	}
	switch at := slices.Index(words, "="); {
	case at < 0 && words[0] == "package":
		d.name = strings.Join(words, "")
	case at < 0 && isDefinition(words[0]) && !strings.HasSuffix(words[1], "Entry"):
		d.kind = words[0]
		d.name = words[1]
	case at > 0 && at < len(words)-1 && words[at-1] != "key" && words[at-1] != "value":
		d.name = words[at-1]
		d.number, _ = strconv.ParseUint(words[len(words)-1], 0, 64) // Any result will do for an invalid number.
		if at > 1 && words[at-2] != ">" && !strings.HasSuffix(words[at-2], "Entry") {
			d.kind = words[at-2]
		}
	}
	return d
}

// nextWord splits off a name, a number or a sign. The word is empty for a space, a comment or a string.
func nextWord(text string) (word, rest string) {
	end := 1
	switch c := text[0]; {
	case c <= ' ' || c > '~':
		return "", text[1:]
	case strings.HasPrefix(text, "//"):
		_, rest, _ = strings.Cut(text, "\n")
		return "", rest
	case strings.HasPrefix(text, "/*"):
		_, rest, _ = strings.Cut(text[2:], "*/")
		return "", rest
	case c == '"' || c == '\'':
		for ; end < len(text) && text[end] != c; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		return "", text[min(end+1, len(text)):]
	case isNameByte(c):
		for end < len(text) && isNameByte(text[end]) {
			end++
		}
	}
	return text[:end], text[end:]
}

// isDefinition reports whether a keyword starts a named type or service.
func isDefinition(keyword string) bool {
	return keyword == "message" || keyword == "enum" || keyword == "service"
}

func isNameByte(c byte) bool {
	isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '_'
}
