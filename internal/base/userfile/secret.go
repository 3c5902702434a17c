package userfile

import (
	"errors"
	"strings"
	"unicode/utf8"
)

// Secret returns the password from a text that must have a single line. It keeps surrounding spaces, which may be part
// of the password, and ignores trailing blank lines.
func Secret(text []byte) (string, error) {
	text, err := Text(text)
	if err != nil {
		return "", err
	}
	line := string(text)
	rest := ""
	if end := strings.IndexAny(line, "\r\n"); end >= 0 {
		rest = line[end:]
		line = line[:end]
	}
	switch {
	case strings.TrimSpace(rest) != "":
		return "", errors.New("the input has more than one line")
	case !utf8.ValidString(line):
		return "", errors.New("the input is not valid UTF-8; save it in UTF-8")
	}
	return line, nil
}
