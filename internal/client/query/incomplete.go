package query

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// IncompleteError accompanies a list to which not all coordinators have contributed.
type IncompleteError struct {
	Err        error   // the first failure
	Topic      string  // the internal topic that stores the listed entries
	Leaderless []int32 // its partitions without a leader; nil if unknown
}

// Error implements error.
func (e *IncompleteError) Error() string {
	if len(e.Leaderless) == 0 {
		return "the list is incomplete: " + e.Err.Error()
	}
	numbers := make([]string, len(e.Leaderless))
	for i, p := range e.Leaderless {
		numbers[i] = strconv.Itoa(int(p))
	}
	return fmt.Sprintf("the list is incomplete: it lacks the entries in these partitions of %s, which have no leader: %s. On Ottla, `ottla cluster status` shows the volume that no broker serves", e.Topic, strings.Join(numbers, ","))
}

// Unwrap returns the cause.
func (e *IncompleteError) Unwrap() error { return e.Err }

// IsIncomplete reports whether err accompanies a partial list.
func IsIncomplete(err error) bool { return errors.As(err, new(*IncompleteError)) }

// ListError returns the error of a listing from the failures of some of the brokers, or nil if there are none. It is an
// *IncompleteError if the responses may have held a part of the list.
func (c *Client) ListError(ctx context.Context, topic string, brokers int, failures []error) error {
	if len(failures) == 0 {
		return nil
	}
	if len(failures) == brokers && !errors.Is(errors.Join(failures...), kerr.CoordinatorLoadInProgress) {
		return failures[0]
	}
	e := &IncompleteError{Err: failures[0], Topic: topic}
	if t, err := c.Topic(ctx, topic); err == nil { // the topic only refines the error
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				e.Leaderless = append(e.Leaderless, p.Index)
			}
		}
	}
	return e
}
