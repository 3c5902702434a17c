// Package faults starts brokers for a checker, and injects faults while the checker's clients run. A single broker is
// killed repeatedly. The brokers of a cluster are also frozen, drained and cut off, while the cluster grows. If
// it keeps its log in PostgreSQL, that fails too.
package faults

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Options describe the servers and their faults.
type Options struct {
	Ottla      string   // the binary
	Kafka      string   // a version of Apache Kafka, which replaces Ottla
	Store      string   // the kind of a cluster's store; empty for a single broker
	Log        string   // "postgres" keeps the log of a cluster in PostgreSQL
	Level      int      // of the store; 2 lets a released commit create it, and 0 means 3
	Settings   []string // of the brokers, as KEY=VALUE
	Env        []string // of Ottla, as NAME=VALUE
	Partitions int      // of each topic
	Duration   time.Duration
	KillEvery  time.Duration
	Seed       uint64
	Grow       []int    // the numbers of volumes to which the cluster grows
	Only       []string // the cluster faults to inject; empty means all
}

// AddFlags defines flags for all options but Kafka and Env.
func (o *Options) AddFlags(flags *flag.FlagSet) {
	flags.DurationVar(&o.Duration, "for", time.Minute, "the duration of the load, excluding the faults unless -grow is set; the final checks can take a few more minutes")
	flags.IntVar(&o.Partitions, "partitions", 4, "partitions of each topic")
	flags.Uint64Var(&o.Seed, "seed", uint64(time.Now().UnixNano()),
		"the seed for the clients' actions and the faults; their interleaving still varies")
	flags.StringVar(&o.Ottla, "ottla", "", "start and kill brokers of this `binary`")
	flags.StringVar(&o.Store, "store", "", "start three brokers on a store of this `kind`: dir, s3 (versitygw), delayed, gcs (fake-gcs-server) or azure (Azurite); its server fails too")
	flags.StringVar(&o.Log, "log", "", "with -store: postgres keeps the log in PostgreSQL, with a synchronous standby")
	flags.IntVar(&o.Level, "level", 3, "with -store: the `level` of the store; at level 2, it is created by version "+
		level2Version+", and cannot do without its database")
	names := strings.Join(append(faultNames(), allDatabaseFaults+" for db-*", allFaults+" but crash-*"), ", ")
	usage := "with -store: inject only these comma-separated `faults`, each at least once; may be repeated: " + names
	flags.Func("fault", usage, func(names string) error {
		o.Only = append(o.Only, strings.Split(names, ",")...)
		return nil
	})
	flags.Func("grow", "with -store: grow to these comma-separated `numbers` of volumes under faults", o.setGrow)
	flags.Func("set", "start the brokers with this `key=value`; may be repeated", func(setting string) error {
		o.Settings = append(o.Settings, setting)
		return nil
	})
	flags.DurationVar(&o.KillEvery, "kill-every", 10*time.Second, "the average time between two faults")
}

func (o *Options) setGrow(list string) error {
	o.Grow = nil
	last := 1
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(text)
		if err != nil || n <= last || n%last != 0 {
			return fmt.Errorf("%s is not a larger multiple of %d", text, last)
		}
		o.Grow = append(o.Grow, n)
		last = n
	}
	return nil
}

// Validate returns an error if the options contradict each other.
func (o Options) Validate() error {
	switch {
	case o.Store != "" && o.Ottla == "":
		return errors.New("-store needs -ottla")
	case o.Log != "" && (o.Log != "postgres" || o.Store == ""):
		return errors.New("-log must be postgres, and needs -store")
	case o.Level != 0 && o.Level != 3 && (o.Level != 2 || o.Store == ""):
		return errors.New("-level must be 2 or 3, and needs -store")
	case o.Log == "" && slices.Contains(o.Only, allDatabaseFaults):
		return errors.New("-fault " + allDatabaseFaults + " needs -log")
	case len(o.Grow) > 0 && o.Partitions < slices.Max(o.Grow):
		return errors.New("-partitions must be at least the number of volumes")
	case o.Duration <= 0 || o.KillEvery <= 0 || o.Partitions <= 0:
		return errors.New("durations and -partitions must be above 0")
	}
	for _, name := range o.Only {
		if name == allFaults || name == allDatabaseFaults {
			continue
		}
		i := slices.Index(faultNames(), name)
		if i < 0 {
			return fmt.Errorf("-fault %s is not known", name)
		}
		if err := faults()[i].check(o); err != nil {
			return err
		}
	}
	if o.Store == "" && (len(o.Only) > 0 || len(o.Grow) > 0) {
		return errors.New("-fault and -grow need -store")
	}
	return nil
}

func (o Options) hasStoreServer() bool { return o.Store != "" && o.Store != "dir" }
