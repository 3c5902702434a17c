// Command bench measures Ottla on this machine: beside Apache Kafka, and against the limits of a cluster.
//
// sections.go has the table of all sections, and flags.go the command line. There are three kinds of section:
//
//   - Most are rows of loads, which one loop (run.go) puts on single brokers in turn.
//   - The sections cluster (cluster.go) and failover (failover.go) put default clients on three brokers.
//   - The sections of reach (reach.go) check the limits of brokers on a store.
//
// The last two start their servers in a rig (rig.go). The first two leave their results in a JSON file below
// docs/benchmarks, from which package report generates the pages.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/bench/bed"
	"ottla/bench/null"
	"ottla/bench/report"
	"ottla/bench/results"
	"ottla/internal/node/process"
)

// The main goroutine keeps its thread: Linux ends the brokers with the thread that has started them.
func init() { runtime.LockOSThread() }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := benchmark
	if len(os.Args) > 1 && os.Args[1] == "null" {
		run = serveNull
	}
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// serveNull is the process of a null server: null ADDRESS KIND DIRECTORY.
func serveNull(ctx context.Context, args []string) error {
	process.PrepareToServe() // as Ottla does
	listener, err := net.Listen("tcp", args[1])
	if err != nil {
		return err
	}
	var store null.Storage
	if kind := results.Broker(args[2]); kind == results.NullLog {
		store = null.NewLogs(args[3])
	} else if kind == results.NullDisk {
		if store, err = null.NewFile(filepath.Join(args[3], "requests")); err != nil {
			return err
		}
	}
	return null.Serve(ctx, listener, store)
}

func benchmark(ctx context.Context, args []string) error {
	b := &bench{
		out: os.Stderr, running: map[results.Broker]*bed.Broker{}, backlogs: map[backlog]string{},
		crowds: map[*bed.Broker]*crowd{},
	}
	rest, err := b.parse(args)
	if err != nil {
		return err
	}
	all := b.sections()
	if b.render {
		return writePage(b.page, all, rest)
	}
	if b.names == "list" {
		for _, s := range all {
			fmt.Printf("%-18s %s\n", s.Name, s.Title)
		}
		return nil
	}
	wanted, err := b.plan(all, rest)
	if err != nil {
		return err
	}
	b.page = b.outputPage()
	err = b.execute(ctx, wanted, args)
	switch {
	case err != nil:
	case b.profile:
		err = missingProfiles(b.run.Samples)
	case len(b.run.Samples) > 0:
		fmt.Fprintln(b.out, "writing", b.page)
		err = writePage(b.page, all, nil)
	}
	if len(b.failed) > 0 {
		err = errors.Join(err, fmt.Errorf("failed sections: %s", strings.Join(b.failed, " ")))
	}
	return err
}

// execute measures the sections. Unless all are of reach, it prepares the test bed first, and removes it afterwards.
func (b *bench) execute(ctx context.Context, wanted []section, args []string) (err error) {
	if !slices.ContainsFunc(wanted, func(s section) bool { return !s.reach }) {
		return b.measureAll(ctx, wanted)
	}
	fmt.Fprintln(b.out, "preparing the brokers and clients")
	if b.bed, err = bed.Prepare(ctx, b.ottla, slices.ContainsFunc(wanted, usesLibrdkafka)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.bed.Close()) }()
	defer b.discard()
	b.ottla = b.bed.Ottla()
	if b.before != "" {
		if b.bed.Before, err = filepath.Abs(b.before); err != nil {
			return err
		}
		addBefore(wanted)
	}
	if err := b.describe(ctx, args); err != nil {
		return err
	}
	return b.measureAll(ctx, wanted)
}

// usesLibrdkafka reports whether a section needs librdkafka's tool. Each row that runs it names the library.
func usesLibrdkafka(s section) bool {
	return slices.ContainsFunc(s.rows, func(r row) bool { return strings.Contains(r.name, "librdkafka") })
}

// ottlaOnly returns the sections with the rows whose names match a pattern, and with Ottla as the only broker.
func ottlaOnly(sections []section, pattern string) ([]section, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("--only: %w", err)
	}
	if sections = narrow(sections, results.Ottla, re.MatchString); len(sections) == 0 {
		return nil, fmt.Errorf("--only: no row name matches %q; use --sections to search other sections", pattern)
	}
	return sections, nil
}

// narrow returns the sections with only the matching rows, and with only one broker.
func narrow(sections []section, broker results.Broker, match func(name string) bool) (out []section) {
	for _, s := range sections {
		var rows []row
		for _, r := range s.rows {
			if match(r.name) {
				rows = append(rows, row{name: r.name, load: r.load})
			}
		}
		if len(rows) > 0 {
			s.rows, s.brokers = rows, []results.Broker{broker}
			out = append(out, s)
		}
	}
	return out
}

// measureAll saves the results after each section, so that a failure loses only the current one. A section with servers
// of its own cannot affect the next, so the run continues if it fails.
func (b *bench) measureAll(ctx context.Context, sections []section) error {
	for _, s := range sections {
		fmt.Printf("== %s: %s\n", s.Name, s.Title)
		if s.own == nil {
			if err := b.measure(ctx, s); err != nil {
				return err
			}
		} else {
			b.discard()
			if err := s.own(ctx); err != nil {
				fmt.Println("FAILED:", err)
				b.failed = append(b.failed, s.Name)
			}
		}
		if !b.profile && len(b.run.Samples) > 0 {
			if err := b.save(b.page); err != nil {
				return err
			}
		}
		if err := errors.Join(ctx.Err(), b.deleteBacklogs(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// addBefore adds the other build of Ottla to the sections, with each of the settings that this build has there.
func addBefore(sections []section) {
	for i := range sections {
		s := &sections[i]
		s.brokers = withBefore(s.brokers)
		for j := range s.rows {
			s.rows[j].brokers = withBefore(s.rows[j].brokers)
		}
	}
}

func withBefore(brokers []results.Broker) []results.Broker {
	brokers = slices.Clone(brokers) // sections share their lists
	if slices.Contains(brokers, results.OttlaNoFsync) {
		brokers = append(brokers, results.OttlaBefore)
	}
	if slices.Contains(brokers, results.Ottla) {
		brokers = append(brokers, results.OttlaBeforeFsync)
	}
	return brokers
}

// plan returns the sections that the flags and the arguments select, and sets the default number of rounds.
func (b *bench) plan(all []section, args []string) (wanted []section, err error) {
	names, rounds := cmp.Or(b.names, publishedRows), otherRounds
	switch {
	case b.profileOf != "":
		names = cmp.Or(b.names, firstSection)
	case b.only != "":
		names = cmp.Or(b.names, firstSection+","+onDiskSection)
	case names == quietSection:
		rounds = quietRounds
	case names == failoverSection:
		rounds = 1
	case names == publishedRows || b.publish:
		rounds = publishedRounds
	case names == results.ClusterSection:
		rounds = 1
	}
	b.rounds = cmp.Or(b.rounds, rounds)
	if b.quick {
		b.rounds = 1
	}
	switch {
	case len(args) == 0:
		wanted, err = choose(all, names)
	case b.names == "" || b.names == reachSections:
		wanted, err = chooseReach(all, args)
	default:
		err = fmt.Errorf("--sections %s takes no arguments, but got %q", b.names, args)
	}
	if b.publish {
		for i, s := range wanted {
			wanted[i] = selectRows(s, true)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case b.storeKind == "s3" && slices.ContainsFunc(wanted, func(s section) bool { return s.counts }):
		return nil, errors.New("a section that counts the store's requests needs --store delayed")
	case !slices.ContainsFunc(wanted, func(s section) bool { return !strings.HasPrefix(s.Name, quietSection+"/") }):
		return wanted, nil // These sections apply --only and --profile themselves.
	case b.profileOf != "":
		return b.profileOnly(wanted, b.profileOf)
	case b.only != "":
		return ottlaOnly(wanted, b.only)
	}
	return wanted, nil
}

// chooseReach finds sections of reach by their names, or by the part before the slash.
func chooseReach(all []section, names []string) (out []section, err error) {
	for _, name := range names {
		found := len(out)
		for _, s := range all {
			if s.reach && (s.Name == name || strings.HasPrefix(s.Name, name+"/")) {
				out = append(out, s)
			}
		}
		if len(out) == found {
			return nil, fmt.Errorf("reach has no section %q: flags come first, and --sections list prints the names", name)
		}
	}
	return out, nil
}

// choose finds sections by their names.
func choose(all []section, names string) ([]section, error) {
	var out []section
	for name := range strings.SplitSeq(names, ",") {
		found := len(out)
		for _, s := range all {
			if name == publishedRows && s.Name == quietSection {
				continue // It has its own command.
			}
			if name == publishedRows || name == otherRows && s.Name != hundredMillion {
				if s = selectRows(s, name == publishedRows); len(s.rows) > 0 {
					out = append(out, s)
				}
			} else if s.Name == name || s.reach && name == reachSections {
				out = append(out, s)
			}
		}
		if len(out) == found {
			return nil, fmt.Errorf("there is no section %q: see --sections list", name)
		}
	}
	return out, nil
}

// describe keeps what the numbers depend on.
func (b *bench) describe(ctx context.Context, args []string) (err error) {
	b.run, err = b.bed.NewRun(ctx, "go run ./bench "+strings.Join(args, " "), b.rounds)
	b.run.Setup = append(bed.Setup(),
		results.Setting{Name: "librdkafka's producer and consumer", Value: strings.Join(rdkafkaProducer, " ") + "; " + strings.Join(rdkafkaConsumer, " ")},
		results.Setting{Name: "Java's producer and consumer", Value: strings.Join(javaProducer, " ") + "; " + strings.Join(javaConsumer, " ")})
	return err
}

// resultsOf is the directory with the results that a page is made from.
func resultsOf(page string) string { return strings.TrimSuffix(page, filepath.Ext(page)) }

// save writes the run to a file of its own.
func (b *bench) save(page string) error {
	b.run.Ended = time.Now().UTC().Format(time.RFC3339)
	if err := os.MkdirAll(resultsOf(page), 0o755); err != nil {
		return err
	}
	return b.run.Save(filepath.Join(resultsOf(page), b.run.FileName()))
}

// writePage writes the pages from some files, or from all results of the page. In the latter case, it removes the
// manual's results that newer runs have replaced.
func writePage(page string, all []section, files []string) error {
	contents, unused, err := render(page, all, files)
	if err != nil {
		return err
	}
	for path, content := range contents {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return err
		}
	}
	if page == manualPage && len(files) == 0 {
		for _, file := range unused {
			fmt.Fprintln(os.Stderr, "removing", file, "because no table comes from it")
			err = errors.Join(err, os.Remove(file))
		}
	}
	return err
}

// render returns the contents of the generated files by path, and the files of results that they do not show.
func render(page string, all []section, files []string) (contents map[string][]byte, unused []string, err error) {
	if len(files) == 0 {
		files, _ = filepath.Glob(filepath.Join(resultsOf(page), "*.json")) // the pattern is sound
	}
	layout := report.Layout{Summary: summary, Leak: leakLine}
	if page == manualPage {
		layout.Shows = inManual
	}
	for _, s := range all {
		if page == manualPage {
			s.Section = withoutOmitted(s.Section)
		}
		layout.Sections = append(layout.Sections, s.Section)
	}
	r, err := report.Read(files, layout)
	if err != nil {
		return nil, nil, err
	}
	contents, err = r.Files(page)
	if err == nil && page == manualPage {
		contents["README.md"], err = r.WithSummary("README.md")
	}
	return contents, r.Unused, err
}
