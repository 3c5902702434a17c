package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the deb format with nfpm
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the rpm format with nfpm
)

func (r *release) writeDeb() error { return r.writePackage("deb") }
func (r *release) writeRPM() error { return r.writePackage("rpm") }

// writePackage builds a package in the given format, with the contents that nfpm.yaml lists.
func (r *release) writePackage(format string) error {
	unit, err := packagedUnit("deploy/systemd/ottla.service")
	if err != nil {
		return err
	}
	generated, err := os.MkdirTemp("", "ottla-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(generated)
	unitPath := filepath.Join(generated, "ottla.service")
	if err := os.WriteFile(unitPath, unit, 0o644); err != nil {
		return err
	}
	variables := map[string]string{
		"ARCH": r.setting("GOARCH"), "BINARY": r.binary, "MANUAL": r.manual, "UNIT": unitPath, "VERSION": packageVersion(r.version, r.date),
	}
	config, err := nfpm.ParseFileWithEnvMapping("release/nfpm.yaml", func(name string) string { return variables[name] })
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	info.MTime = r.date
	packager, err := nfpm.Get(format)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := packager.Package(nfpm.WithDefaults(info), &out); err != nil {
		return fmt.Errorf("%s: %w", format, err)
	}
	return r.writeArtifact("."+format, out.Bytes())
}

// packagedUnit returns the systemd unit, adapted to the paths and the user of the packages. The original in deploy/
// assumes a binary in /usr/local/bin and no dedicated user.
func packagedUnit(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	_, unit, found := strings.Cut(string(text), "[Unit]") // drop the installation instructions at the top
	unit = "[Unit]" + unit
	for _, edit := range [][2]string{
		{"=/usr/local/bin/ottla ", "=/usr/bin/ottla "},
		{"\nDynamicUser=yes\n", "\nUser=ottla\nGroup=ottla\n"},
	} {
		found = found && strings.Contains(unit, edit[0])
		unit = strings.ReplaceAll(unit, edit[0], edit[1])
	}
	if !found {
		return nil, fmt.Errorf("failed to adapt %s for the packages: [Unit], /usr/local/bin/ottla or DynamicUser=yes is missing", path)
	}
	return []byte(unit), nil
}

// described matches the output of `git describe --tags --dirty`: a tag such as v1.2.0 or v1.2.0-rc1, optionally
// followed by the number of later commits and a commit hash.
var described = regexp.MustCompile(`^v?(\d+(?:\.\d+)+)(?:-([A-Za-z][\w.]*))?(?:-(\d+)-(g[0-9a-f]+))?(-dirty)?$`)

// packageVersion converts a Git version to one that dpkg and rpm sort correctly: v1.2.0-rc1 is older than v1.2.0 ("~"),
// and a commit after a tag is newer ("+"). Untagged versions sort by date, before all tagged ones.
func packageVersion(version string, date time.Time) string {
	m := described.FindStringSubmatch(version)
	if m == nil {
		return "0~" + date.Format("20060102150405") + "." + regexp.MustCompile(`[^\w.]+`).ReplaceAllString(version, ".")
	}
	out := m[1]
	if m[2] != "" {
		out += "~" + m[2]
	}
	if m[3] != "" {
		out += "+" + m[3] + "." + m[4]
	}
	if m[5] != "" {
		out += "+dirty"
	}
	return out
}
