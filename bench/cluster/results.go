package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
)

const (
	bucketRateMin = 0.7 // MB/s of the Java producer for one partition
	// commitRateMax is the number of commits a second that the default of store.commit.interval.ms allows a volume.
	commitRateMax  = 10
	insertRatioMax = 1.5
	// coldShare is the share of a core above which Kafka's compilers show that it is still getting faster. A cold Kafka
	// can have less than half of its final rate.
	coldShare = 0.15
)

// result is the measurement of one load on one system.
type result struct {
	Seconds, Units                 float64
	BrokerSeconds, DatabaseSeconds float64  // processor time
	Requests, Puts, Commits        int64    // to the bucket; the commits are the PUTs of log objects
	InsertSeconds                  float64  // the mean time of a bare INSERT, or 0
	WarmSeconds                    float64  // how long the load had run before
	CompilerShare                  float64  // the share of a core that the compilers of the JVMs took
	Rounds                         []result `json:"-"` // the parts of the measurement
}

func (r result) rate() float64 { return r.Units / r.Seconds }

// add adds the counters of another part of the same measurement.
func (r *result) add(part result) {
	r.Seconds += part.Seconds
	r.Units += part.Units
	r.BrokerSeconds += part.BrokerSeconds
	r.DatabaseSeconds += part.DatabaseSeconds
	r.Requests += part.Requests
	r.Puts += part.Puts
	r.Commits += part.Commits
}

// cpuMillis returns the processor time of all servers for each unit.
func (r result) cpuMillis() float64 { return 1000 * (r.BrokerSeconds + r.DatabaseSeconds) / r.Units }

func (r result) describe(l load) string {
	text := fmt.Sprintf("%-11s %8.2f a second, %7.2f ms of processor time for each %s",
		l.name, r.rate(), r.cpuMillis(), l.unit)
	if r.DatabaseSeconds > 0 {
		text += fmt.Sprintf(" (PostgreSQL %.2f)", 1000*r.DatabaseSeconds/r.Units)
	}
	if r.Requests > 0 {
		text += fmt.Sprintf("; %d requests in %.1f s, with %d PUTs, %d to log/", r.Requests, r.Seconds, r.Puts, r.Commits)
	}
	if r.InsertSeconds > 0 {
		text += fmt.Sprintf("; a bare INSERT takes %.2f ms", 1000*r.InsertSeconds)
	}
	if r.CompilerShare > 0 {
		text += fmt.Sprintf("; after %.0f s of warm-up, the compilers took %.0f %% of a core",
			r.WarmSeconds, 100*r.CompilerShare)
	}
	return text
}

// results holds a result for each key.
type results map[string]result

func key(system, row string) string { return system + "/" + row }

// readResults returns no results if the name is empty, or the file does not exist yet.
func readResults(file string) (results, error) {
	all := results{}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	return all, err
}

func (all results) save(file string) error {
	if file == "" {
		return nil
	}
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}

func (all results) printTables(out io.Writer) {
	all.printTable(out, "units a second", result.rate)
	all.printTable(out, "ms of the servers' processor time for each unit", result.cpuMillis)
	all.printTable(out, "requests to the bucket a second", func(r result) float64 {
		return float64(r.Requests) / r.Seconds
	})
	fmt.Fprintln(out)
}

// printTable prints a table in Markdown, with a column for each system that has a result.
func (all results) printTable(out io.Writer, title string, value func(result) float64) {
	systems := slices.DeleteFunc(slices.Clone(systemNames), func(system string) bool {
		return !slices.ContainsFunc(loads, func(l load) bool { return all[key(system, l.name)].Units > 0 })
	})
	fmt.Fprintf(out, "\n| %s | unit | %s |\n", title, strings.Join(systems, " | "))
	fmt.Fprintf(out, "|---|---|%s\n", strings.Repeat("---:|", len(systems)))
	for _, l := range loads {
		cells := make([]string, len(systems))
		for i, system := range systems {
			if r, found := all[key(system, l.name)]; found {
				cells[i] = fmt.Sprintf("%.2f", value(r))
			}
		}
		if strings.Join(cells, "") != "" {
			fmt.Fprintf(out, "| %s | %s | %s |\n", l.title, l.unit, strings.Join(cells, " | "))
		}
	}
}

// checkLimits prints each limit whose results are present, and fails if one is missed or cannot be decided.
func (all results) checkLimits(out io.Writer) (err error) {
	check := func(met bool, format string, args ...any) {
		verdict := "ok"
		if !met {
			verdict, err = "MISSED", errors.New("a limit was missed")
		}
		fmt.Fprintf(out, "%s: %s\n", fmt.Sprintf(format, args...), verdict)
	}
	if r, found := all[key(bucket, "java-1")]; found {
		check(r.rate() >= bucketRateMin, "bucket, java-1: %.2f MB/s, at least %g", r.rate(), bucketRateMin)
		limit := int64(commitRateMax*r.Seconds) + 1 // There can be a commit at each end of the measured time.
		check(r.Commits <= limit, "bucket, java-1: %d commits, at most the %d that the interval allows", r.Commits, limit)
		if old, found := all[key(before, "java-1")]; found {
			got, limit := float64(r.Requests)/r.Units, float64(old.Requests)/old.Units
			check(got <= limit, "bucket, java-1: %.1f requests for each MB, at most the %.1f of before", got, limit)
		}
	}
	for _, l := range loads {
		r, found := all[key(postgres, l.name)]
		rival, compared := all[key(kafka, l.name)]
		switch ratio := 1 / r.rate() / r.InsertSeconds; {
		case !found:
		case !compared && l.single:
			fmt.Fprintf(out, "postgres, %s: %.2f times a bare INSERT; not checked without kafka\n", l.name, ratio)
		case !compared:
			fmt.Fprintf(out, "postgres, %s: not checked without kafka\n", l.name)
		case l.single && r.InsertSeconds > 1/rival.rate():
			check(ratio <= insertRatioMax, "postgres, %s: %.2f times a bare INSERT, which is slower than Kafka; at most %g",
				l.name, ratio, insertRatioMax)
		case r.rate() >= rival.rate() && rival.CompilerShare > coldShare:
			fmt.Fprintf(out, "postgres, %s: Kafka was not warm, because its compilers took %.0f %% of a core; raise -warm: UNDECIDED\n",
				l.name, 100*rival.CompilerShare)
			err = cmp.Or(err, errors.New("a limit could not be decided"))
		default:
			check(r.rate() >= rival.rate(), "postgres, %s: %.2f a second, at least Kafka's %.2f",
				l.name, r.rate(), rival.rate())
		}
	}
	return err
}
