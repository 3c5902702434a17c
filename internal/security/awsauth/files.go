package awsauth

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"
	"gopkg.in/ini.v1"

	"ottla/internal/base/userfile"
)

// The variables that hold the paths of the AWS files.
const (
	configVariable      = "AWS_CONFIG_FILE"
	credentialsVariable = "AWS_SHARED_CREDENTIALS_FILE"
)

// sharedFile is the AWS config or credentials file. The SDK silently skips some spellings that the AWS CLI reads, such
// as [profile "prod"], so they are translated first.
type sharedFile struct {
	path       string // empty if there is no home directory
	text       []byte // in the spelling that the SDK reads
	translated bool   // text differs from the file
	fault      error  // the first invalid section header
}

// readShared reads the file in variable, or its default. A missing file is treated as empty.
func readShared(variable string) (*sharedFile, error) {
	f := &sharedFile{path: "~/.aws/credentials"}
	if variable == configVariable {
		f.path = "~/.aws/config"
	}
	f.path = cmp.Or(os.Getenv(variable), f.path)
	if rest, found := strings.CutPrefix(f.path, "~/"); found {
		home, err := os.UserHomeDir()
		if err != nil { // a service may have no home directory
			return &sharedFile{}, nil
		}
		f.path = filepath.Join(home, rest)
	}
	raw, err := userfile.Bytes(f.path, settingsBytesMax)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	text, err := userfile.Text(raw)
	if err != nil {
		return nil, fmt.Errorf("load the AWS configuration: %s: %w", f.path, err)
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
	for i, line := range lines {
		if !strings.HasPrefix(strings.TrimSpace(line), "[") {
			continue
		}
		if inner, _, closed := strings.Cut(strings.TrimSpace(line)[1:], "]"); closed {
			lines[i] = "[" + sectionName(inner, variable == configVariable) + "]"
		} else if f.fault == nil && line[0] == '[' { // an indented line may continue a value
			f.fault = fmt.Errorf("load the AWS configuration: %s: line %d: the section header lacks its ]", f.path, i+1)
		}
	}
	f.text = []byte(strings.Join(lines, "\n"))
	f.translated = !bytes.Equal(f.text, bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n")))
	return f, nil
}

var (
	// typedSection matches the name of a section in the config file.
	typedSection = regexp.MustCompile(`^(profile|sso-session|services)\s+(.+)$`)
	// quoted matches the parts of a word that a shell would unquote.
	quoted = regexp.MustCompile(`"(\\.|[^"\\])*"|'[^']*'|\\.`)
)

// sectionName translates the text between the brackets of a header. In the config file, the AWS CLI splits it into
// words as a shell does.
func sectionName(name string, inConfig bool) string {
	// The SDK would not recognise this header, and would add the section's keys to the previous section.
	name = strings.TrimSpace(name)
	if name == "" || strings.ContainsAny(name, "#;") {
		return "unsupported-name"
	}
	parts := typedSection.FindStringSubmatch(name)
	if parts == nil || !inConfig {
		return name
	}
	return parts[1] + " " + quoted.ReplaceAllStringFunc(parts[2], func(part string) string {
		switch part[0] {
		case '\\':
			return part[1:]
		case '"':
			return strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(part[1 : len(part)-1])
		}
		return part[1 : len(part)-1]
	})
}

// withPath calls read with a path from which the text can be read once, because the SDK accepts only paths. A
// translation is passed through a pipe, so that no secret is copied to a disk.
func (f *sharedFile) withPath(read func(path string) error) error {
	if !f.translated {
		return read(f.path)
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	go func() {
		_, _ = w.Write(f.text) // a reader that stops early is detected below
		_ = w.Close()
	}()
	path := fmt.Sprintf("/dev/fd/%d", r.Fd())
	err = read(path)
	// The SDK treats a file that it cannot open as empty.
	unread, _ := io.Copy(io.Discard, r)
	if unread > 0 && (err == nil || errors.As(err, new(config.SharedConfigProfileNotExistError))) {
		return fmt.Errorf("failed to read %s without /dev/fd; save it as plain UTF-8, and write its headers without quotes or comments", f.path)
	}
	return err
}

// Profile is a profile read directly from the AWS config file, without the SDK's validation.
type Profile struct {
	file    *ini.File
	section *ini.Section
}

func (p *Profile) value(key string) string { return p.section.Key(key).Value() }

func (p *Profile) isTrue(key string) bool { return strings.EqualFold(p.value(key), "true") }

// S3 returns the profile's nested settings for S3.
func (p *Profile) S3() map[string]string { return s3Settings(p.section) }

// ReadProfile returns a profile of the AWS config file. A missing profile is empty.
func ReadProfile(profile string) (*Profile, error) {
	f, err := readShared(configVariable)
	if err != nil {
		return nil, err
	}
	options := ini.LoadOptions{AllowNestedValues: true, SkipUnrecognizableLines: true, InsensitiveKeys: true}
	file, err := ini.LoadSources(options, f.text)
	if err != nil { // omit err, because it quotes a line that may hold a secret
		return nil, fmt.Errorf("%s is not a valid AWS config file; run \"aws configure list\" for details", f.path)
	}
	section := "profile " + profile
	if profile == "default" && !file.HasSection(section) {
		section = profile
	}
	return &Profile{file, file.Section(section)}, nil
}

// s3Settings returns the indented lines below the key "s3". The AWS CLI reads them in a profile, but the SDK does not.
func s3Settings(section *ini.Section) map[string]string {
	settings := map[string]string{}
	for _, line := range section.Key("s3").NestedValues() {
		key, value, _ := strings.Cut(line, "=")
		settings[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return settings
}
