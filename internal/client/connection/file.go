package connection

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/userfile"
)

// File applies a Java client.properties or an rpk.yaml, and detects the format from the extension or the contents. A
// path of the form FILE.yaml#NAME selects the profile NAME instead of the current profile.
func (s *Settings) File(path string) error {
	file := path
	profile := ""
	if i := strings.LastIndexByte(path, '#'); i > 0 && isYAML(path[:i]) {
		file = path[:i]
		profile = path[i+1:]
	}
	text, err := readText(file)
	switch {
	case err != nil:
		return err
	case isYAML(file) || profileText.Match(text):
		err = s.profile(text, profile, file+": ")
	default:
		err = s.properties(text, file+": ")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

func isYAML(path string) bool {
	ext := strings.ToLower(filepath.Ext(path))
	return ext == ".yaml" || ext == ".yml"
}

// profileText matches lines that occur in an rpk.yaml, but not in a properties file.
var profileText = regexp.MustCompile(`(?m)^(profiles|current_profile|rpk):`)

// Properties applies the contents of a Java client.properties.
func (s *Settings) Properties(text []byte) error { return s.properties(text, "") }

// properties implements Properties. place is the prefix, such as the file name, for later errors about these settings.
func (s *Settings) properties(text []byte, place string) error {
	if len(text) > fileBytesMax {
		return fmt.Errorf("the file has more than %d bytes", fileBytesMax)
	}
	all, err := userfile.Properties(text)
	switch {
	case err != nil:
		return err
	case len(all) > valuesMax:
		return fmt.Errorf("the file has more than %d keys", valuesMax)
	}
	values := map[string]userfile.Property{} // if a key occurs twice, the last value wins
	given := map[string]bool{}               // whether each canonical key has a non-empty value
	for _, p := range all {
		values[p.Name] = p
		name, _ := canonical(p.Name)
		given[name] = given[name] || p.Value != ""
	}
	has := func(key string) bool {
		name, _ := canonical(key)
		return given[name]
	}
	for _, p := range all {
		if _, ok := canonical(p.Name); ok {
			continue
		}
		if err := checkUnknownKey(p, has); err != nil {
			return fmt.Errorf("line %d: %w", p.Line, err)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		p := values[key]
		if _, ok := canonical(key); ok && isReference(p.Value, has("config.providers")) {
			return fmt.Errorf("line %d: %s refers to a config provider, which is not supported; put the value in the file, or pass it with -X", p.Line, key)
		}
		recognized := s.set(fromFile, key, p.Value, fmt.Sprintf("%sline %d: %s", place, p.Line, key))
		if !recognized || key == "client.dns.lookup" {
			s.Ignored = append(s.Ignored, ignoredLabel(p))
		}
	}
	return nil
}

// isReference reports whether value refers to a Kafka config provider. A ${...} in the middle of a value is recognised
// only if the file declares providers, because it could otherwise be part of a password.
func isReference(value string, providers bool) bool {
	return strings.HasPrefix(value, "${") || (providers && userfile.HasReference(value))
}

// readText reads a text file of at most fileBytesMax bytes.
func readText(path string) ([]byte, error) {
	b, err := readFile(path)
	if err == nil {
		b, err = toText(b, path)
	}
	return b, err
}

func toText(b []byte, what string) ([]byte, error) {
	b, err := userfile.Text(b)
	isBinary := func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r\f\x1a", r) }
	if err == nil && bytes.ContainsFunc(b, isBinary) {
		err = errors.New("this is not text")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return b, nil
}

// readFile reads a file of at most fileBytesMax bytes.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	if err == nil && len(b) > fileBytesMax {
		err = fmt.Errorf("%s: the file has more than %d bytes", path, fileBytesMax)
	}
	return b, err
}
