package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
)

const (
	retryMax = time.Minute // long enough for a broker to load its transactions at startup
	pause    = 20 * time.Millisecond
)

// Script holds the connection and the state of one running script.
type Script struct {
	conn   router
	names  names
	topics map[string][16]byte // topic ids by the name on the wire
	clock  int64               // the time of the last batch
	// The epochs for the next requests of share group members.
	sessionEpochs, memberEpochs map[shareMember]int32
	streams                     map[shareMember]streamsClient
	// Restart restarts the broker with its data, and returns its address. Only the restart command needs it.
	Restart func(context.Context) (addr string, err error)
}

// Open connects to a broker. The suffix is appended to all names, and must be unique among the scripts that use this
// broker.
func Open(ctx context.Context, addr, suffix string) (*Script, error) {
	s := &Script{
		conn: router{
			addr:     addr,
			conns:    map[string]*conn{},
			epochs:   map[int64]int32{},
			sessions: map[shareMember]*conn{},
		},
		names:         names{suffix: suffix},
		topics:        map[string][16]byte{},
		sessionEpochs: map[shareMember]int32{},
		memberEpochs:  map[shareMember]int32{},
		streams:       map[shareMember]streamsClient{},
	}
	// These requests make the broker create its internal topics.
	for _, command := range []string{"find-coordinator id=any", "find-coordinator group=any"} {
		if _, err := s.runLine(ctx, command); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Close closes the connection.
func (s *Script) Close() { s.conn.close() }

// exchange is a request, with a function that formats its response.
type exchange struct {
	req    kmsg.Request
	show   func(kmsg.Response) string
	settle func(context.Context) error // if not nil, waits for a successful request to take effect
}

var commands = map[string]func(s *Script, a *args) exchange{
	"create-topic":                (*Script).createTopic,
	"delete-topic":                (*Script).deleteTopic,
	"find-coordinator":            (*Script).findCoordinator,
	"api-versions":                (*Script).apiVersions,
	"update-features":             (*Script).updateFeatures,
	"init-producer":               (*Script).initProducer,
	"add-partitions":              (*Script).addPartitions,
	"add-offsets":                 (*Script).addOffsets,
	"end-txn":                     (*Script).endTxn,
	"describe-transactions":       (*Script).describeTransactions,
	"list-transactions":           (*Script).listTransactions,
	"write-txn-markers":           (*Script).writeTxnMarkers,
	"describe-producers":          (*Script).describeProducers,
	"produce":                     (*Script).produce,
	"fetch":                       (*Script).fetch,
	"list-offsets":                (*Script).listOffsets,
	"txn-offset-commit":           (*Script).txnOffsetCommit,
	"offset-commit":               (*Script).offsetCommit,
	"offset-fetch":                (*Script).offsetFetch,
	"create-partitions":           (*Script).createPartitions,
	"delete-records":              (*Script).deleteRecords,
	"set-config":                  (*Script).setConfig,
	"get-config":                  (*Script).getConfig,
	"list-groups":                 (*Script).listGroups,
	"delete-group":                (*Script).deleteGroup,
	"offset-delete":               (*Script).offsetDelete,
	"describe-group":              (*Script).describeGroup,
	"describe-consumer-group":     (*Script).describeConsumerGroup,
	"share-heartbeat":             (*Script).shareHeartbeat,
	"describe-share-group":        (*Script).describeShareGroup,
	"share-fetch":                 (*Script).shareFetch,
	"share-ack":                   (*Script).shareAcknowledge,
	"describe-share-offsets":      (*Script).describeShareOffsets,
	"share-lag":                   (*Script).shareLag,
	"alter-share-offsets":         (*Script).alterShareOffsets,
	"delete-share-offsets":        (*Script).deleteShareOffsets,
	"streams-heartbeat":           (*Script).streamsHeartbeat,
	"describe-streams-group":      (*Script).describeStreamsGroup,
	"update-topology-description": (*Script).updateTopologyDescription,
	"describe-topic":              (*Script).describeTopic,
}

// Run executes a command and returns the response as text. An error means that the script is invalid or the broker is
// unreachable.
func (s *Script) Run(ctx context.Context, d *datadriven.TestData) (string, error) {
	a := &args{names: &s.names, left: d.CmdArgs, input: d.Input}
	switch d.Cmd {
	case "sleep":
		duration, err := time.ParseDuration(a.word())
		if err != nil {
			return "", err
		}
		timing.Sleep(ctx, duration)
		return "", ctx.Err()
	case "await":
		return s.awaitState(ctx, a)
	case "bump":
		return s.bump(ctx, a)
	case "join-group":
		return s.joinGroup(ctx, a)
	case "join-consumer-group":
		return s.joinConsumerGroup(ctx, a)
	case "write-record":
		return s.writeRecord(ctx, a)
	case "records":
		return s.showRecords(ctx, a)
	case "restart":
		return s.restart(ctx, a)
	case "disconnect":
		return s.disconnect(a)
	case "repeat":
		return s.repeat(ctx, a)
	}
	build, found := commands[d.Cmd]
	if !found {
		return "", fmt.Errorf("unknown command %q", d.Cmd)
	}
	first := a.flag("first")
	wanted := a.text("until", "")
	unwanted, _ := a.list("while")
	e := build(s, a)
	if err := a.done(); err != nil {
		return "", err
	}
	if first {
		return s.once(ctx, e)
	}
	text, err := s.ready(ctx, e, wanted, unwanted)
	if err != nil || e.settle == nil || !strings.HasPrefix(text, "ok") {
		return text, err
	}
	return text, e.settle(ctx)
}

// runLine is like Run, for a command as text.
func (s *Script) runLine(ctx context.Context, line string) (string, error) {
	name, cmdArgs, err := datadriven.ParseLine(line)
	if err != nil {
		return "", err
	}
	return s.Run(ctx, &datadriven.TestData{Cmd: name, CmdArgs: cmdArgs})
}

// repeat runs the lines after the command several times, and counts the equal responses.
func (s *Script) repeat(ctx context.Context, a *args) (string, error) {
	times := int(a.number("times", 1))
	body := a.input
	a.input = ""
	if err := a.done(); err != nil {
		return "", err
	}
	var responses []string
	counts := map[string]int{}
	for i := range times {
		for line := range strings.SplitSeq(strings.ReplaceAll(body, "$i", strconv.Itoa(i)), "\n") {
			text, err := s.runLine(ctx, line)
			if err != nil {
				return "", err
			}
			counts[text]++
			if counts[text] == 1 {
				responses = append(responses, text)
			}
		}
	}
	for i, text := range responses {
		responses[i] = fmt.Sprintf("%dx %s", counts[text], text)
	}
	return strings.Join(responses, "\n"), nil
}

// sorted sorts and joins lines whose order is unspecified.
func sorted(lines []string) string {
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// once sends the request without retries. If the broker closes the connection, that is reported as the response.
func (s *Script) once(ctx context.Context, e exchange) (string, error) {
	resp, err := s.conn.request(ctx, e.req)
	if errors.Is(err, errClosed) {
		return errClosed.Error(), nil
	}
	if err != nil {
		return "", err
	}
	return e.show(resp), nil
}

// ready retries the request until its response contains the wanted text, no unwanted text and no transient error.
func (s *Script) ready(ctx context.Context, e exchange, wanted string, unwanted []string) (text string, err error) {
	has := func(part string) bool { return strings.Contains(text, part) }
	err = until(ctx, func() (bool, error) {
		text, err = s.once(ctx, e)
		retry := slices.ContainsFunc(transient, func(k *kerr.Error) bool { return has(k.Message) })
		return !retry && has(wanted) && !slices.ContainsFunc(unwanted, has), err
	})
	return text, err
}

// until calls try until it reports done or fails. After retryMax, it stops without an error.
func until(ctx context.Context, try func() (done bool, err error)) error {
	for end := time.Now().Add(retryMax); ; {
		done, err := try()
		if done || err != nil || time.Now().After(end) {
			return err
		}
		if !timing.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}
