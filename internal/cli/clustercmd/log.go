package clustercmd

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/userfile"
	"ottla/internal/base/versions"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/node/clustertool"
)

// The broker's key for the URL of the database, and its environment variable.
const (
	logKey      = "store.log"
	logVariable = "OTTLA_STORE_LOG"
)

const noStandbyWarning = "warning: the database has no synchronous standby, so its failover or loss can lose up to a minute of acknowledged records, unless your provider replicates its storage synchronously; if so, add synchronous_storage=true to the URL of each broker"

// restartEffect describes what a restart does to a server that hides its timeline.
func restartEffect(synchronous bool) string {
	if synchronous {
		return "the server hides its timeline, so each restart counts as a failover: a dead broker's volumes then continue unless rows are missing, and report a possible loss"
	}
	return "warning: the server hides its timeline, so even a restart can stop a dead broker's volumes. synchronous_storage=true prevents that, also afterwards. It is false for a restore, a failover between regions, or one to an asynchronous replica"
}

// onlyFlags is like NoArgs, but does not repeat the argument, which may be the URL of a database.
var onlyFlags = usage.WantArgs(0, 0, "only flags, and no arguments")

// onStoreAndLog is like onStore, and also adds the flags that name a database. db is nil if there is none.
func onStoreAndLog(env *cmdenv.Env, cmd *cobra.Command,
	do func(cmd *cobra.Command, store string, db clustertool.Database, args []string, logger *slog.Logger) error,
) *cobra.Command {
	cmd.Flags().String("log", "",
		"the `URL` of the PostgreSQL database that has the store's log; also "+logVariable+"; '' means none")
	cmd.Flags().String("config", "",
		"read "+storeKey+" and "+logKey+" from a broker's properties `FILE`, unless a flag or variable sets them")
	return onStore(env, cmd, func(cmd *cobra.Command, store string, args []string, logger *slog.Logger) error {
		url, origin, err := brokerSetting(cmd, env, "log", logVariable, logKey)
		if err != nil {
			return err
		}
		if url == "" {
			return do(cmd, store, nil, args, logger)
		}
		open := clustertool.OpenDatabase
		if env.OpenDatabase != nil {
			open = env.OpenDatabase
		}
		db, err := open(url, logger)
		if err != nil {
			return exit.Usagef("%s: %w", origin, err)
		}
		defer db.Close()
		return do(cmd, store, db, args, logger)
	})
}

// brokerSetting returns the value of a broker's key, and where it is from. The order of precedence is that of a broker.
func brokerSetting(cmd *cobra.Command, env *cmdenv.Env, flag, variable, key string) (value, origin string, err error) {
	// An empty flag or variable counts as set, so that --log '' overrides the file.
	if f := cmd.Flag(flag); f.Changed {
		return f.Value.String(), "--" + flag, nil
	}
	for _, entry := range env.Environ {
		if value, found := strings.CutPrefix(entry, variable+"="); found {
			return strings.TrimSpace(value), variable, nil
		}
	}
	return fileSetting(cmd, key)
}

// fileSetting returns the value of a key in the file of --config, if there is one, and its place.
func fileSetting(cmd *cobra.Command, key string) (value, origin string, err error) {
	config := cmd.Flag("config")
	if config == nil || config.Value.String() == "" {
		return "", "", nil
	}
	file := config.Value.String()
	text, err := userfile.Read(file, cmdenv.ConfigBytesMax)
	if err != nil {
		return "", "", fmt.Errorf("configuration file: %w", err)
	}
	properties, err := userfile.Properties(text)
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", file, err)
	}
	// If a key is repeated, its last line applies.
	for _, p := range properties {
		if p.Name == key {
			value = strings.TrimSpace(p.Value)
			origin = fmt.Sprintf("%s:%d", file, p.Line)
		}
	}
	return value, origin, nil
}

func volumeList(numbers []uint32) string {
	if len(numbers) == 1 {
		return fmt.Sprint("volume ", numbers[0])
	}
	return "volumes " + strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ",")
}

// databaseState describes what a broker has last reported about the database.
func databaseState(b *clustertool.BrokerStatus, level int, twoServers bool) string {
	switch d := b.Database; {
	case b.Lives && b.Formats > 0 && b.Formats < level: // It was frozen during the upgrade.
		return fmt.Sprintf("its version does not support level %d; stop it, or restart it with this version", level)
	case d == nil && b.Drained && level >= versions.LogSwitch.Level():
		return "has no store.log, which does not matter while it is drained"
	case d == nil && level >= versions.LogSwitch.Level():
		return "has no store.log, so all volumes commit to the store"
	case d == nil:
		return "has no store.log, and cannot serve the moved volumes; restart it with that key"
	case !b.Lives && d.Problem != "":
		return "unknown, without a heartbeat; its last problem: " + d.Problem
	case !b.Lives:
		return "unknown, without a heartbeat"
	case d.Problem != "":
		return fmt.Sprintf("%s fails: %s", d.Address, d.Problem)
	case d.Bypassed != "":
		return fmt.Sprintf("%s responds, but volumes commit to the store: %s", d.Address, d.Bypassed)
	case d.Version == "":
		return d.Address + ", server unknown"
	case twoServers && d.Server.Started != 0:
		return fmt.Sprintf("%s leads to the server that was started at %s", d.Address,
			time.UnixMilli(d.Server.Started).UTC().Format(time.RFC3339))
	default:
		return fmt.Sprintf("%s works, PostgreSQL %s", d.Address, d.Version)
	}
}

// printTails prints which volumes need the database. wanted reports whether they or the brokers use one.
func printTails(w io.Writer, s *clustertool.ClusterStatus, wanted bool) {
	var open, waiting []uint32
	for _, v := range s.Volumes {
		// For a corrupt volume, it is unknown whether the store is complete.
		if !v.Complete && !v.Damaged {
			open = append(open, v.Number)
			if v.Owner == nil {
				waiting = append(waiting, v.Number)
			}
		}
	}
	switch l := s.Log; {
	case !l.InDatabase && slices.ContainsFunc(s.Volumes, func(v clustertool.VolumeStatus) bool { return v.Damaged }):
		output.PrintLine(w, "log: unknown for the corrupt volumes; the store is complete for the others")
	case !l.InDatabase && wanted:
		output.PrintLine(w, "log: in the store alone, which is slower than the database; the store is complete for each volume")
	case !l.InDatabase:
		output.PrintLine(w, "log: in the store alone; the store is complete for each volume")
	default:
		output.PrintLine(w, "log: the newest commits are in a database")
		output.PrintLine(w, "  the store is not complete without it for %s", volumeList(open))
		if len(l.NotMoved) > 0 && s.Level < versions.LogSwitch.Level() {
			output.PrintLine(w, "  not moved: %s; stop the brokers, and run `ottla cluster move-log` again", volumeList(l.NotMoved))
		} else if len(l.NotMoved) > 0 {
			output.PrintLine(w, "  the store is complete for %s", volumeList(l.NotMoved))
		}
		if len(waiting) > 0 {
			output.PrintLine(w, "  waiting for a broker that can read that database: %s", volumeList(waiting))
		}
	}
	if former := s.Log.FormerRows; len(former) > 0 {
		output.PrintLine(w, "  a database may still have former rows of %s, which hold up erasure; if it is gone, run: ottla cluster forget-database", volumeList(former))
	}
}

// printLog prints where the log of a store is, and what is known about its database.
func printLog(w io.Writer, s *clustertool.ClusterStatus) {
	l := s.Log
	usesDatabase := func(b clustertool.BrokerStatus) bool { return b.Lives && b.Database != nil }
	wanted := l.InDatabase || slices.ContainsFunc(s.Brokers, usesDatabase)
	printTails(w, s, wanted)
	for _, b := range s.Brokers {
		if b.Database != nil || (wanted && b.Lives) {
			output.PrintLine(w, "  broker %d: %s", b.ID, databaseState(&b, s.Level, l.TwoServers))
		}
	}
	if l.TwoServers {
		output.PrintLine(w, "  warning: the brokers use different servers; check that store.log leads to the same one on each")
	}
	if c := l.Check; c != nil {
		if c.Problem != "" {
			output.PrintLine(w, "  this command: %s", strings.Join(strings.Fields(c.Problem), " "))
		} else {
			output.PrintLine(w, "  this command: PostgreSQL %s at %s accepts writes, and fits the log in the store", c.Version, c.Address)
		}
	}
	if wanted {
		printSynchronousStandby(w, s)
	}
	if l.HiddenTimeline && l.SynchronousStandby != nil {
		output.PrintLine(w, "  %s", restartEffect(*l.SynchronousStandby))
	}
}

// printSynchronousStandby prints whether the database of the log has a synchronous standby.
func printSynchronousStandby(w io.Writer, s *clustertool.ClusterStatus) {
	switch l := s.Log; {
	case l.SynchronousStandby == nil && l.Check == nil:
		output.PrintLine(w, "  synchronous standby: unknown; to test the database, add --log")
	case l.SynchronousStandby == nil:
		output.PrintLine(w, "  synchronous standby: unknown")
	case *l.SynchronousStandby:
		output.PrintLine(w, "  synchronous standby: yes")
	default:
		output.PrintLine(w, "  "+noStandbyWarning)
	}
}
