package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/protocol/migrate"
)

const (
	// pendingDelay is the time for which an operation runs before the command prints what it waits for.
	pendingDelay = time.Second
	// lastStatusDelay and lastStatusTimeout apply to the status after an interruption. The broker decides no cut-over
	// without its client, but may still be storing one.
	lastStatusDelay, lastStatusTimeout = time.Second, 15 * time.Second
)

// migrateCommands describes the subcommands, which are named after their operations.
var migrateCommands = []struct {
	operation            migrate.Operation
	short, long, example string
}{
	{migrate.Check, "Show what would be copied, what would not, and how long it takes",
		`Shows what "start" would copy, what it would not, and how long the copy takes. It also lists topics
that must move together because a group reads them all. It changes nothing on either side.
The exit code is 1 if a topic is blocked. "ottla migrate start --help" explains --accept.`,
		" --from kafka1:9092 --topics 'mail.*'"},
	{migrate.Start, "Start to copy topics",
		`Creates the topics and returns. The broker copies them in the background, also after a restart.
Until "finish", clients can read them but not write to them.

Run it again to change the rate or the credentials of a copy, or to add topics that match now.
With the same --from flags and topics, --rate also works while the source is down.

The source may be a broker that serves a copy of this cluster's backup. Then only the topics and
their committed offsets are copied, and --as can give a topic another name. With --standby, the
broker adds new topics by itself, and keeps the ACLs and quotas up to date.

An ordinary move needs no --accept. Add "--accept records" only if a message asks for it:

- You restore a topic from a standby, or from its backup, that had not copied all of the original.
  The command refuses, because another backup may have more. With the flag, it restores the part
  that the source has, and the other records remain missing.
- A version before 0.8 ran the copy of a compacted topic, and did not check for missed deletions.
  The copy is "unverified": it may still have keys that were erased on the source. With the flag,
  you keep that copy as it is, instead of copying the topic again.`,
		" --from kafka1:9092 --from-config kafka.properties --topics 'mail.*'"},
	{migrate.Status, "Show the lag, rate and time left of each copy",
		`Shows the state of each copy, and its differences from the source. The lag is the number of offsets
that are not copied yet.
The exit code is 1 if a copy has stopped.

After "finish", it warns if clients still write to the source. The broker forgets the source's
credentials within an hour. To check it later, add --from and --from-config.`, ""},
	{migrate.Resume, "Continue the copies that an import or a restore of the source has stopped",
		`Continues stopped copies if the source still has their records, as after "ottla cluster import".
It compares the end of each partition with the source, and resumes nothing if one differs.

It lists the ACLs, quotas and settings of topics that would change here, and resumes nothing until
--accept names their kinds. Committed offsets and settings of groups follow the source again.

If the source has a new address, add --from, which is stored only if the copies are resumed.`,
		" --topics '.*'"},
	{migrate.Finish, "Cut over: complete the copy, and open the topics for writes",
		`Waits until the source has stopped growing and has no open transaction, compares both sides, copies
what has changed, and opens the topics for writes. Stop the producers and consumers of the topics
first. The command waits up to --timeout. You can interrupt it and run it again.

It refuses a difference that would lose, skip or repeat records, or widen access, until --accept
names its kind. --dry-run lists the differences, and changes nothing.

--force refuses nothing, and also works if the source is dead. Records that it cannot copy are then
missing for good, and transactions that are open in the copy are aborted.`,
		" --topics 'mail.*'"},
	{migrate.Abort, "End a copy without a cut-over",
		`Ends a copy immediately, and aborts the transactions that are open in it. The topics remain as
ordinary topics, with the records copied so far. The copy cannot be resumed: to start again, delete
the topics first. The source is not changed.`,
		" --topics 'mail.*'"},
	{migrate.Forget, "Remove ended copies from the status",
		`Removes finished and aborted copies from the status. The topics and their records are not changed.`,
		" --topics 'mail.*'"},
}

// New returns the command `ottla migrate`.
func New(env *cmdenv.Env) *cobra.Command {
	f := &connect.Client{}
	parent := &cobra.Command{
		Use:   "migrate",
		Short: "Move topics from Kafka or another Ottla, and keep every offset",
		Args:  usage.WantSubcommand,
		RunE:  usage.ShowHelp,
		Long: `Moves topics from Kafka or another Ottla. Every record keeps its offset. The steps are check, start,
status and finish. The source is never changed. The same steps restore a topic from a backup, and
keep a standby in another region.

--bootstrap, --config, -X and the environment specify the Ottla that receives the topics.
--from, --from-config and --from-set specify the source. The broker connects to it, not this command.`,
	}
	f.Add(parent, env)
	for _, c := range migrateCommands {
		m := &migration{Client: f, operation: c.operation}
		cmd := &cobra.Command{
			Use:     string(c.operation),
			Short:   c.short,
			Long:    c.long,
			Example: "  ottla migrate " + string(c.operation) + c.example,
			Args: func(_ *cobra.Command, args []string) error {
				if len(args) > 0 {
					return exit.Usagef("unexpected argument %q: select topics with --topics 'PATTERN', in quotes", args[0])
				}
				return nil
			},
			RunE: func(cmd *cobra.Command, _ []string) error { return m.run(cmd) },
		}
		m.addFlags(cmd.Flags())
		parent.AddCommand(cmd)
	}
	return parent
}

func (m *migration) run(cmd *cobra.Command) error {
	request, err := m.request(cmd.Flags())
	if err != nil {
		return exit.Usage(err)
	}
	ctx, stop := m.Env.Interruptible(cmd.Context())
	defer stop()
	if err := m.checkTarget(ctx); err != nil {
		return err
	}
	if err := m.chooseLogin(ctx, &request); err != nil {
		return err
	}
	if request.Source != nil && len(request.Source.Secrets) > 0 && m.isExposed() {
		m.PrintWarning("the source's credentials are sent to " + strings.Join(m.Seeds(), ",") +
			" without TLS; to protect them, use a listener with TLS, or run this command on the broker's machine")
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	response, err := m.send(ctx, request)
	if err != nil {
		why := m.whyUnfinished(ctx, err)
		stop() // The next signal belongs to reportUnfinished.
		return m.reportUnfinished(cmd, request, why)
	}
	m.addExpiry(response, time.Now())
	return m.report(cmd, response)
}

// checkTarget fails unless the target can copy topics. Unlike a later failure, this one has certainly changed nothing.
func (m *migration) checkTarget(ctx context.Context) error {
	err := m.Do(ctx, func(ctx context.Context, c connect.Admin) error {
		request := migrate.Request{Operation: migrate.Status, Local: true, Topics: []string{"^$"}}
		_, err := migrate.Do(ctx, c.Raw, request, nil)
		return err
	})
	switch {
	case err == nil, errors.As(err, new(exit.UsageError)):
		return err
	case ctx.Err() != nil:
		return errors.New("interrupted; nothing was changed")
	case errors.Is(err, migrate.ErrUnsupported), connect.IsTooOld(err):
		err = fmt.Errorf("%s: %w", strings.Join(m.Seeds(), ","), migrate.ErrUnsupported)
	}
	return fmt.Errorf("%w\n--bootstrap is the Ottla that receives the topics; the source goes in --from", err)
}

// send runs a request, and prints what the broker waits for. It does not use m.Do, whose notices would mistake the
// repeated requests for a slow broker.
func (m *migration) send(ctx context.Context, request migrate.Request) (*migrate.Response, error) {
	client, err := m.Dial(kgo.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var printed string
	// Backdated, so that the first report is printed after pendingDelay.
	printedAt := time.Now().Add(pendingDelay - connect.NoticeDelay)
	return migrate.Do(ctx, client, request, func(r *migrate.Response) {
		m.pending = r.Pending
		since := time.Since(printedAt)
		if since >= connect.NoticeInterval || (since >= connect.NoticeDelay && r.Pending != printed) {
			printed = r.Pending
			printedAt = time.Now()
			output.PrintLine(m.Env.Stderr, "ottla: %s", r.Pending)
		}
	})
}

func (m *migration) whyUnfinished(ctx context.Context, err error) string {
	why := fmt.Sprintf("%s failed: %v", m.operation, m.Explain(err))
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		why = fmt.Sprintf("%s did not complete within %s (--timeout)", m.operation, connect.ShortSpan(m.Timeout))
	case ctx.Err() != nil:
		why = fmt.Sprintf("%s was interrupted", m.operation)
	}
	if m.pending != "" {
		why += "\nIts last report: " + m.pending
	}
	return why
}

// reportUnfinished prints the state in which a request without a result has left the topics.
func (m *migration) reportUnfinished(cmd *cobra.Command, request migrate.Request, why string) error {
	if m.operation == migrate.Check || m.operation == migrate.Status || m.dryRun {
		return m.report(cmd, &migrate.Response{Error: why})
	}
	<-time.After(lastStatusDelay)
	for len(m.Env.Signals) > 0 { // timeout(1) sends its signal twice.
		<-m.Env.Signals
	}
	ctx, stop := m.Env.Interruptible(cmd.Context())
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, lastStatusTimeout)
	defer cancel()
	// The broker would reject a pattern that matches no copy.
	status, err := m.send(ctx, migrate.Request{Operation: migrate.Status, Local: true})
	if err != nil || status.Error != "" {
		status = &migrate.Response{}
		why += "\nThe state of the topics is unknown, and the command may still take effect. See: " +
			m.command(migrate.Status)
	}
	if m.as != "" {
		request.Topics = []string{regexp.QuoteMeta(m.as)}
	}
	return m.report(cmd, &migrate.Response{Error: why, Topics: matchingTopics(status.Topics, request.Topics)})
}

// matchingTopics keeps the topics whose whole name matches one of the patterns, which must be valid.
func matchingTopics(topics []migrate.Topic, patterns []string) []migrate.Topic {
	compiled := make([]*regexp.Regexp, len(patterns))
	for i, text := range patterns {
		compiled[i] = regexp.MustCompile(text)
		// With a|ab, the first match in "ab" would be "a", and not the whole name.
		compiled[i].Longest()
	}
	return slices.DeleteFunc(topics, func(t migrate.Topic) bool {
		return !slices.ContainsFunc(compiled, func(p *regexp.Regexp) bool { return p.FindString(t.Name) == t.Name })
	})
}
