package diagnose

import (
	"fmt"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// ledger is every number that the verdict rests on, with how it was got. Programs compare the names, so they must
// not change.
func (d *diagnosis) ledger() []Number {
	out := []Number{{Name: "state life", Value: d.Life.Seconds, Unit: "s", Source: d.Life.Source, How: d.Life.Rule}}
	if d.Births.Known {
		out = append(out, Number{Name: "births of producer ids", Value: d.Births.PerSecond * 60, Unit: "/min", Error: d.Births.Error * 60, Source: d.Births.Source, How: d.Births.How})
	}
	if d.Births.Ever >= 0 {
		ever := Number{Name: "producers ever made, about", Value: float64(d.Births.Ever), Unit: "ids", Source: evidence.SourceCounter, How: "highest producer id that the scan received"}
		if !d.Source.Metadata {
			ever.Source, ever.How = evidence.SourceClock, "highest producer id in the files"
		}
		out = append(out, ever)
	}
	if d.Counter.Known && d.Births.Source != evidence.SourceCounter {
		out = append(out, Number{Name: "births by the counter", Value: d.Counter.PerSecond * 60, Unit: "/min", Error: d.Counter.Error * 60, Source: evidence.SourceCounter, How: d.Counter.How})
	}
	if d.Onset.Known {
		out = append(out,
			Number{Name: "births before the onset", Value: d.Onset.Before * 60, Unit: "/min", Source: evidence.SourceClock, How: "mean growth of the producer ids before the leak"},
			Number{Name: "births since the onset", Value: d.Onset.After * 60, Unit: "/min", Source: evidence.SourceClock, How: "mean growth of the producer ids during the leak"},
			Number{Name: "error of the onset", Value: d.Onset.Latest.Sub(d.Onset.Earliest).Seconds() / 2, Unit: "s", Source: evidence.SourceClock, How: "from the time between samples"})
	}
	covered := Number{Name: "covered by sampled topics", Value: d.Covered, Unit: "share", Source: evidence.SourceOffsets, How: "share of the records recent enough to still have a producer entry, excluding internal topics"}
	if !d.Source.Metadata {
		covered = Number{Name: "entries that were looked into", Value: d.Covered, Unit: "share", Source: "computed", How: "entries found in snapshots, segments and heap dumps, divided by all entries"}
	}
	out = append(out, covered)
	for _, t := range d.Suspects {
		out = append(out,
			Number{Name: t.Name + ": newborn share", Value: t.NewbornShare, Unit: "share", Source: evidence.SourceTails, How: fmt.Sprintf("%d of %d ids", t.Newborn, t.Producers)},
			Number{Name: t.Name + ": births", Value: t.BirthsPerSecond * 60, Unit: "/min", Source: evidence.SourceTails, How: d.ByName[t.Name].How},
			Number{Name: t.Name + ": entries", Value: t.EntriesPerSecond * 60, Unit: "/min", Source: evidence.SourceTails, How: "a producer counts once for each partition"})
		if t.Live >= 0 {
			out = append(out, Number{Name: t.Name + ": live entries", Value: float64(t.Live), Unit: "ids", Source: t.LiveSource})
		}
		if t.LiveBound >= 0 {
			out = append(out, Number{Name: t.Name + ": live entries at most", Value: float64(t.LiveBound), Unit: "ids", Source: evidence.SourceOffsets, How: "number of records recent enough to still have a producer entry"})
		}
	}
	if w := d.Worst; w != nil {
		entry := Number{Name: "bytes an entry", Value: w.EntryBytes, Unit: "bytes", Source: "computed", How: "measured on Kafka " + d.Version.Taken().String() + ", and adjusted for the number of batches that each entry holds"}
		if w.EntryBytesBound {
			entry.How += "; an upper bound, because some producers were counted but not inspected"
		}
		out = append(out, entry,
			Number{Name: phrase.Broker(w.Broker) + ": entries now", Value: float64(w.Entries), Unit: "ids", Source: w.Source},
			Number{Name: phrase.Broker(w.Broker) + ": bytes now", Value: w.Bytes, Unit: "bytes", Source: "computed", How: "entries x bytes per entry"},
			Number{Name: phrase.Broker(w.Broker) + ": plateau", Value: w.Plateau, Unit: "bytes", Source: "computed", How: strings.TrimPrefix(w.Source, "computed: ")})
	}
	return out
}
