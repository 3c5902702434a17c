package main

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
)

// pinsFile lists the Debian packages of the -kafka image. release/kafka/packages.sh writes it.
const pinsFile = "release/kafka/packages.txt"

// programLicenses has the licence of each package whose program is in the image. The other packages only provide the
// texts of licences.
var programLicenses = map[string]string{"bash-static": "GPL-3.0-or-later", "busybox-static": "GPL-2.0-only"}

// debianComponents describes the image's Debian programs, and the C library that is linked into them.
func debianComponents(pins, arch string) ([]component, error) {
	text, err := os.ReadFile(pins)
	if err != nil {
		return nil, err
	}
	describe := func(kind, name, version, arch, spdx string) component {
		purl := "pkg:deb/debian/" + name + "@" + url.QueryEscape(version) + "?arch=" + arch
		return component{Type: kind, Reference: purl, Name: name, Version: version, Package: purl, Licenses: []license{{spdx}}}
	}
	var programs, libraries []component
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) != 6 || f[0] != arch || programLicenses[f[1]] == "" {
			continue
		}
		name, version, sum, sources := f[1], f[2], f[3], f[5]
		c := describe("application", name, version, arch, programLicenses[name])
		c.Hashes = []hash{{"SHA-256", sum}}
		c.Properties = []property{{"debian:sources", sources}}
		programs = append(programs, c)
		for source := range strings.SplitSeq(sources, ",") {
			version, ok := strings.CutPrefix(source, "glibc=")
			if ok && !slices.ContainsFunc(libraries, func(c component) bool { return c.Version == version }) {
				libraries = append(libraries, describe("library", "glibc", version, "source", "LGPL-2.1-or-later"))
			}
		}
	}
	if len(programs) != len(programLicenses) {
		return nil, fmt.Errorf("%s pins %d programs for %s, want %d", pins, len(programs), arch, len(programLicenses))
	}
	return append(programs, libraries...), nil
}
