package conformance

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// names translates between the names and ids in a script and those on the wire.
type names struct {
	suffix  string // appended to topic names, group ids and transactional ids
	pids    ids[int64]
	members ids[string]
}

// sent converts a name in the script to the name on the wire.
func (n *names) sent(name string) string {
	if name == "" || strings.HasPrefix(name, "__") {
		return name
	}
	return name + n.suffix
}

// ours reports whether a name on the wire belongs to this script.
func (n *names) ours(name string) bool { return strings.HasSuffix(name, n.suffix) }

// shown converts a name on the wire to the name in the script.
func (n *names) shown(name string) string { return strings.TrimSuffix(name, n.suffix) }

func (n *names) producer(id int64, epoch int16) string {
	return fmt.Sprintf("%s/%d", n.pid(id), epoch)
}

// pid returns the script's name for a producer id, such as pid1. Negative and literal ids are shown as numbers.
func (n *names) pid(id int64) string {
	if id < 0 {
		return strconv.FormatInt(id, 10)
	}
	return n.pids.name("pid", id)
}

// pidNamed returns the producer id for a name such as pid1, or for a literal number.
func (n *names) pidNamed(name string) (int64, error) {
	if id, err := strconv.ParseInt(name, 10, 64); err == nil {
		n.pids.invented = append(n.pids.invented, id)
		return id, nil
	}
	return n.pids.named("pid", name)
}

// member returns the member id for a name such as member1. Any other text is returned unchanged.
func (n *names) member(name string) string {
	if id, err := n.members.named("member", name); err == nil {
		return id
	}
	return name
}

// ids assigns names to ids. A name is a prefix and a number that counts in order of appearance.
type ids[T comparable] struct {
	seen     []T
	invented []T // literal ids from the script, which get no names
}

func (l *ids[T]) name(prefix string, id T) string {
	if slices.Contains(l.invented, id) {
		return fmt.Sprint(id)
	}
	i := slices.Index(l.seen, id)
	if i < 0 {
		i = len(l.seen)
		l.seen = append(l.seen, id)
	}
	return prefix + strconv.Itoa(i+1)
}

var errUnknownName = errors.New("no response has contained this id yet")

func (l *ids[T]) named(prefix, name string) (id T, err error) {
	number, found := strings.CutPrefix(name, prefix)
	if i, err := strconv.Atoi(number); found && err == nil && i >= 1 && i <= len(l.seen) {
		return l.seen[i-1], nil
	}
	return id, fmt.Errorf("%s: %w", name, errUnknownName)
}

// transient lists the errors after which a request is retried, because the broker is not ready yet.
var transient = []*kerr.Error{
	kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator,
	kerr.NotLeaderForPartition, kerr.NotEnoughReplicas,
}

func codeName(code int16) string {
	if code == 0 {
		return "ok"
	}
	var known *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &known) {
		return known.Message
	}
	return strconv.Itoa(int(code))
}
