package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

const (
	letterTopic = "dlq.jobs"
	// letterPartitions differs from the usual numbers of partitions and volumes, so most dead letters change volumes.
	letterPartitions = 5
	// letterPause is the mean time for which the dead-letter topic is closed. It is then open for twice as long.
	letterPause = time.Second
)

// allowLetters opens or closes the dead-letter topic.
func (l *load) allowLetters(ctx context.Context, allow bool) error {
	return faults.Retry(ctx, settleMax, func(ctx context.Context) error {
		change := []kadm.AlterConfig{{Name: "errors.deadletterqueue.group.enable", Value: new(fmt.Sprint(allow))}}
		results, err := kadm.NewClient(l.admin).AlterTopicConfigs(ctx, change, letterTopic)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		return err
	})
}

// interruptLetters opens and closes the dead-letter topic until the load drains, and leaves it open. A dead letter
// otherwise waits for milliseconds, so hardly any fault would meet one.
func (l *load) interruptLetters(ctx context.Context, random *rand.Rand) {
	const step = 100 * time.Millisecond
	open := false
	wanted := false
	until := time.Now()
	for last := false; !last && timing.Sleep(ctx, step); {
		expired := time.Now().After(until)
		if expired {
			pause := letterPause/2 + time.Duration(random.Int64N(int64(letterPause)))
			wanted = !wanted
			if wanted {
				pause *= 2
			}
			until = time.Now().Add(pause)
		}
		last = l.draining.Load()
		next := last || l.needLetters.Load() || (wanted && !l.holdLetters)
		// A request that has timed out can take effect after its successors, so even an unchanged state is sent again
		// after each pause, and at the end.
		if next == open && !expired && !last {
			continue
		}
		if err := l.allowLetters(ctx, next); err != nil {
			l.abort(fmt.Errorf("failed to configure %s: %w", letterTopic, err))
		}
		open = next
	}
}

// readLetters adds the dead-letter topic to the history.
func (l *load) readLetters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()
	ends, err := kadm.NewClient(l.admin).ListEndOffsets(ctx, letterTopic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return err
	}
	l.read(ctx, letterTopic, ends[letterTopic], kgo.ReadUncommitted(), func(r *kgo.Record) {
		l.update(func(h *history.History) { h.Letters = append(h.Letters, parseLetter(r)) })
	})
	return ctx.Err()
}

// parseLetter returns a dead letter without a group if the headers are not Kafka's.
func parseLetter(r *kgo.Record) history.Letter {
	letter := history.Letter{In: r.Partition, Value: string(r.Value)}
	text := ""
	for _, h := range r.Headers {
		text += strings.TrimPrefix(h.Key, "__dlq.errors.") + "=" + string(h.Value) + " "
	}
	text, message, _ := strings.Cut(text, " message=")
	_, err := fmt.Sscanf(text, "topic="+topic+" partition=%d offset=%d group=%s delivery.count=%d",
		&letter.Partition, &letter.Offset, &letter.Group, &letter.Deliveries)
	letter.Rejected = message == "Offset rejected by client. "
	if err != nil || (!letter.Rejected && message != "Offset delivery count exceeded the threshold. ") {
		letter.Group = ""
	}
	return letter
}
