//go:build e2e

package registry

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The numbers of generated .proto files in the parts clients and indexes.
const indexFilesFew, indexFilesMany = 3, 40

var shiftedLookup = regexp.MustCompile(`only with shifted message indexes.* subject=(\S+)`)

func (l *lab) indexes() { l.checkIndexes(l.start("broker", ""), indexFilesMany) }

// checkIndexes requires that each record of indexes.py is decoded as the type that was written, and that the broker
// warns of exactly those lookups that cannot have the sender's message indexes.
func (l *lab) checkIndexes(s *server, files int) {
	l.prepare("python")
	written := l.run("", cache+"python/bin/python", here+"indexes.py", s.url, s.Address, l.Dir, strconv.Itoa(files))
	read := slices.Collect(strings.Lines(l.ottla(s, "", "consume", "indexes")))
	var shifted, warned []string
	records := 0
	for line := range strings.Lines(written) {
		mark, subject, _ := strings.Cut(strings.TrimSpace(line), " ")
		if mark == "shifted" {
			shifted = append(shifted, subject)
			continue
		}
		l.Require(records < len(read), "consume printed only %d records", len(read))
		l.Require(strings.Contains(read[records], `"`+mark+`":7`),
			"%s: wrote %s, read %s", subject, mark, read[records])
		records++
	}
	brokerLog := must(os.ReadFile(filepath.Join(l.Dir, "broker.log")))
	for _, match := range shiftedLookup.FindAllStringSubmatch(string(brokerLog), -1) {
		warned = append(warned, match[1])
	}
	shifted = slices.Compact(shifted)
	l.Require(records > 0 && len(shifted) > 0,
		"the files cover %d records and %d shifted lookups", records, len(shifted))
	l.Require(slices.Equal(warned, shifted), "the broker warned of the lookups in %q, want %q", warned, shifted)
	l.Logf("%d files: %d records are read as the type that was written; %d subjects with shifted lookups have a warning", files, records, len(shifted))
}
