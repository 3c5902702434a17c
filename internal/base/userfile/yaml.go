package userfile

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// YAMLFault checks a text that failed to parse as YAML for invisible causes: invalid UTF-8, tabs and non-breaking
// spaces. Parsers report these obscurely, and often with a wrong or missing line number. It returns nil if it finds
// none.
func YAMLFault(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		content := bytes.TrimLeft(line, " \t\u00a0")
		indentation := line[:len(line)-len(content)]
		if !utf8.Valid(line) {
			return fmt.Errorf("line %d is not in UTF-8: save the file in UTF-8", number)
		}
		if len(bytes.TrimSpace(content)) == 0 || content[0] == '#' {
			continue // Blank lines and comments are not part of the structure.
		}
		switch {
		case bytes.ContainsRune(indentation, '\t'):
			return fmt.Errorf("line %d is indented with a tab; YAML requires spaces", number)
		case bytes.ContainsRune(indentation, '\u00a0'), bytes.Contains(line, []byte(":\u00a0")):
			return fmt.Errorf("line %d has a non-breaking space, probably from a web page or word processor; replace it with a plain space", number)
		}
	}
	return nil
}
